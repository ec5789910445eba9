import java.util.Map;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Client;
import org.baokit.Results;
import org.baokit.Secret;

/** Lists a secret's versions, reads an old one, and rolls back to it. */
public final class RollBack {
  public static void main(String[] arguments) throws BaokitException, InterruptedException {
    var builder = Client.builder().fromEnv().set("allowed_mounts", "secret");
    try (BlockingClient client = builder.buildBlocking()) {
      // Write two versions, and list them.
      String uri = "openbao+kv2://secret/app/api";
      client.write(uri, Map.of("token", "one"));
      client.write(uri, Map.of("token", "two"));
      var history = client.versions(uri);
      for (var version : history.getVersions()) {
        System.out.println(version.getVersion() + " " + version.getCreatedTime());
      }
      System.out.println(history.getCurrentVersion()); // prints 2

      // Read an old version.
      try (Secret token = client.read(uri + "#token?version=1")) {
        System.out.println(token.exposeString()); // prints one
      }

      // Roll back.
      try (Secret old = client.read(uri + "?version=1")) {
        System.out.println(client.write(uri, old.expose()).getNewVersion()); // prints 3
      }
      try (Secret token = client.read(uri + "#token")) {
        System.out.println(token.exposeString()); // prints one
      }

      // Keep more versions.
      var change = new Results.MetadataChange().withMaxVersions(50);
      client.kv2("secret").patchMetadata("app/api", change);
      System.out.println(client.metadata(uri).getMaxVersions()); // prints 50
    }
  }
}
