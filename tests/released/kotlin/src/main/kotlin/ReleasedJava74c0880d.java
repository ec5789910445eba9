// A Java program written against commit 74c0880d; never edited afterwards. Released74c0880d.kt runs it.

package released74c0880d;

import java.util.List;
import java.util.Map;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Client;

public final class ReleasedJava74c0880d {
    private static final String PATH = "74c0880d/java";
    private static final String URI = "openbao+kv2://secret/" + PATH + "#user";

    public static void run() throws BaokitException, InterruptedException {
        try (BlockingClient client = connect()) {
            client.write(URI, "app");
            client.kv2("secret").destroySecret(PATH);
            if (client.readReference("optional:" + URI) != null) {
                throw new AssertionError("the secret still exists");
            }
        }
    }

    private static BlockingClient connect() throws BaokitException {
        return Client.builder()
                .set("url", System.getenv("RELEASED_DEV_URL"))
                .set("token", "root")
                .set("allowed_mounts", List.of("secret"))
                .set("headers", Map.of("X-Gateway", "key"))
                .buildBlocking();
    }
}
