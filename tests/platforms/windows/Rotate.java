// Writes, rotates and reads a secret on the server at OPENBAO_URL.

import org.baokit.BlockingClient;
import org.baokit.CallerException;
import org.baokit.Secret;

public class Rotate {
    private static final String URI = "openbao+kv2://secret/java#token";

    public static void main(String[] arguments) throws Exception {
        try (BlockingClient client = BlockingClient.fromEnv()) {
            client.write(URI, "old-value");
            client.rotate(URI, "new-value");
            try (Secret token = client.read(URI)) {
                System.out.println("version " + token.getVersion() + " is " + token.exposeString());
            }
            try {
                client.read("openbao+kv2://secret/missing").close();
            } catch (CallerException expected) {
                System.out.println("the other secret is missing");
            }
        }
    }
}
