// Writes, reads and rotates a secret on the server that the environment names.

import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Secret;

public final class Quickstart {
    private static final String URI = "openbao+kv2://secret/quickstart/java#token";

    public static void main(String[] arguments) throws BaokitException, InterruptedException {
        try (BlockingClient client = BlockingClient.fromEnv()) {
            client.write(URI, "old-value");
            try (Secret token = client.read(URI)) {
                System.out.println("the token is " + token.exposeString());
            }
            long version = client.rotate(URI, "new-value").getNewVersion();
            System.out.println("rotated to version " + version);
        }
    }
}
