import java.util.Collections;
import java.util.Map;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Client;
import org.baokit.Secret;

/** Deletes and restores a secret, removes a key, and destroys versions. */
public final class DeleteSecret {
  public static void main(String[] arguments) throws BaokitException, InterruptedException {
    var builder = Client.builder().fromEnv().set("allowed_mounts", "secret");
    try (BlockingClient client = builder.buildBlocking()) {
      // Delete the newest version.
      String uri = "openbao+kv2://secret/app/api";
      client.write(uri, Map.of("user", "app", "token", "one"));
      client.delete(uri);
      try {
        client.read(uri).close();
      } catch (BaokitException error) {
        System.out.println(error.getCode()); // prints SECRET_DELETED
      }

      // Restore it.
      long newest = client.versions(uri).getCurrentVersion();
      client.undelete(uri, newest);
      try (Secret token = client.read(uri + "#token")) {
        System.out.println(token.exposeString()); // prints one
      }

      // Remove one key.
      client.patch(uri, Collections.singletonMap("token", null)); // Map.of rejects null
      try (Secret secret = client.read(uri)) {
        System.out.println(secret.expose()); // prints {user=app}
      }

      // Destroy one version.
      client.destroy(uri, 1);
      System.out.println(client.versions(uri).getVersions().get(0).getDestroyed()); // prints true

      // Destroy the whole secret.
      client.kv2("secret").destroySecret("app/api");
      System.out.println(client.list("openbao+kv2://secret/app/").getNames()); // prints []
    }
  }
}
