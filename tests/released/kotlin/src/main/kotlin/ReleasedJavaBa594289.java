// A Java program written against commit ba594289, for `readAtLeast`; never edited afterwards.

package releasedba594289;

import java.util.List;
import java.util.Map;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Client;
import org.baokit.Secret;

public final class ReleasedJavaBa594289 {
    private static final String URI = "openbao+kv2://secret/ba594289/java";

    public static void run() throws BaokitException, InterruptedException {
        try (BlockingClient client = connect()) {
            client.write(URI, Map.of("password", "first"));
            client.write(URI, Map.of("password", "second"));
            try (Secret password = client.readAtLeast(URI + "#password", 1)) {
                if (!password.exposeString().equals("second")) {
                    throw new AssertionError("the newest version wasn't read");
                }
            }
        }
    }

    private static BlockingClient connect() throws BaokitException {
        return Client.builder()
                .set("url", System.getenv("RELEASED_DEV_URL"))
                .set("token", "root")
                .set("allowed_mounts", List.of("secret"))
                .buildBlocking();
    }
}
