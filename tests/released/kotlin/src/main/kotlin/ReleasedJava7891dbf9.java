// A Java program written against commit 7891dbf9; never edited afterwards. Released7891dbf9.kt runs it.

package released7891dbf9;

import java.util.List;
import java.util.Map;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Client;
import org.baokit.Secret;
import org.baokit.UriKt;

public final class ReleasedJava7891dbf9 {
    private static final String FOLDER = "openbao+kv2://secret/7891dbf9/java/";

    public static void run() throws BaokitException, InterruptedException {
        try (BlockingClient client = connect()) {
            String uri = UriKt.joinUri(FOLDER, "db#2");
            client.write(uri, Map.of("user", "app"), 0);
            client.patch(uri, Map.of("password", "first"), 1);
            client.rotateWith(uri + "#password", client.generatedRotation(40));
            // The number is the minimum version.
            try (Secret password = client.read(uri + "#password", 1)) {
                if (password.exposeString().length() != 40) {
                    throw new AssertionError("the newest password doesn't have 40 characters");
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
