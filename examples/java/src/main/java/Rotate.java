// Rotates a password to a given value.

import java.util.Map;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Client;
import org.baokit.Secret;

public final class Rotate {
    public static void main(String[] arguments) throws BaokitException, InterruptedException {
        var builder = Client.builder().fromEnv().set("allowed_mounts", "secret");
        try (BlockingClient client = builder.buildBlocking()) {
            client.write("openbao+kv2://secret/app/db", Map.of("user", "app", "password", "old"));
            var change = client.rotate("openbao+kv2://secret/app/db#password", "new");
            System.out.println(change.getOldVersion() + " " + change.getNewVersion()); // prints 1 2
            try (Secret user = client.read("openbao+kv2://secret/app/db#user")) {
                System.out.println(user.exposeString()); // prints app
            }
        }
    }
}
