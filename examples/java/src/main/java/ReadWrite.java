import java.util.Map;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Client;
import org.baokit.Secret;

/** Writes a secret, reads and changes its keys, and handles a missing secret. */
public final class ReadWrite {
  public static void main(String[] arguments) throws BaokitException, InterruptedException {
    var builder = Client.builder().fromEnv().set("allowed_mounts", "secret");
    try (BlockingClient client = builder.buildBlocking()) {
      // Write all keys.
      String uri = "openbao+kv2://secret/app/db";
      client.write(uri, Map.of("user", "app", "password", "one"));

      // Read one key, then all.
      try (Secret password = client.read(uri + "#password")) {
        System.out.println(password.exposeString()); // prints one
      }
      try (Secret secret = client.read(uri)) {
        System.out.println(((Map<?, ?>) secret.expose()).get("user")); // prints app
      }

      // Change some keys.
      client.write(uri + "#password", "two");
      client.patch(uri, Map.of("password", "three", "host", "db.example.com"));
      try (Secret user = client.read(uri + "#user")) {
        System.out.println(user.exposeString()); // prints app
      }

      // Handle a missing secret.
      try (Secret secret = client.read("openbao+kv2://secret/app/missing")) {
        System.out.println("found version " + secret.getVersion());
      } catch (BaokitException error) {
        if (!error.isNotFound()) {
          throw error;
        }
        System.out.println("no such secret"); // prints no such secret
      }
    }
  }
}
