// A Java program written against commit 31710796; never edited afterwards. Released31710796.kt runs it.

package released31710796;

import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.BlockingCreatingRotationSteps;
import org.baokit.Client;
import org.baokit.Rotation;
import org.baokit.Secret;
import org.baokit.SecretValue;

public final class ReleasedJava31710796 {
    private static final String FOLDER = "openbao+kv2://secret/31710796/java/";

    public static void run() throws BaokitException, InterruptedException {
        try (BlockingClient client = connect()) {
            Rotation monthly = client.rotation().ifOlderThan(30, TimeUnit.DAYS);
            client.rotateApplied(FOLDER + "db", monthly, new Steps());
            if (client.rotateApplied(FOLDER + "db", monthly, new Steps()).getNewVersion() != 1) {
                throw new AssertionError("the secret was rotated twice");
            }
            if (!client.rotationStatus(FOLDER).get(0).getState().equals("ok")) {
                throw new AssertionError("the state isn't ok");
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

    private static final class Steps implements BlockingCreatingRotationSteps {
        @Override
        public Map<String, String> create(Secret oldSecret, SecretValue generated) {
            return Map.of("password", generated.exposeString());
        }

        @Override
        public void apply(Secret oldSecret, SecretValue newSecret) {}

        @Override
        public void test(SecretValue newSecret) {}

        @Override
        public void undo(Secret oldSecret, SecretValue newSecret) {}
    }
}
