// Calls the native library, and is called back by it. This file must compile with Java 8.

package app;

import java.util.Collections;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;
import org.baokit.ApiRequest;
import org.baokit.Client;
import org.baokit.Secret;
import org.baokit.UncheckedBaokitException;
import org.baokit.UncheckedClient;

public final class Main {
    public static void main(String[] arguments) throws Exception {
        String token = System.getenv("OPENBAO_TOKEN");
        try (UncheckedClient client = Client.builder().fromEnv().tokenFrom(() -> token).buildBlocking().unchecked()) {
            AtomicReference<String> lastError = new AtomicReference<>();
            client.observe((span, outcome) -> lastError.set(outcome.getError()));
            long version = client.kv2("secret").write("app", Collections.singletonMap("key", "value"), 0).getVersion();
            String value = Stream.of("openbao+kv2://secret/app#key").map(client::read).map(Secret::exposeString).findAny().get();
            int status = client.send(new ApiRequest("GET", "sys/health")).getStatus();
            boolean isSealed = client.sys().health().getSealed();
            try {
                client.read("openbao+kv2://secret/missing");
            } catch (UncheckedBaokitException error) {
                System.out.print(version + " " + value + " " + status + " " + isSealed + " " + error.getCode());
                System.out.println(", observed " + lastError + " and " + client.stats().getFailovers() + " failovers");
            }
        }
    }
}
