import java.util.Map;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Client;
import org.baokit.Secret;
import org.baokit.UriKt;

/** Lists, searches and moves secrets. */
public final class ListSecrets {
  public static void main(String[] arguments) throws BaokitException, InterruptedException {
    var builder = Client.builder().fromEnv().set("allowed_mounts", "secret");
    try (BlockingClient client = builder.buildBlocking()) {
      client.write("openbao+kv2://secret/app/api#token", "one");
      client.write("openbao+kv2://secret/app/db/main#password", "two");

      // List one folder.
      System.out.println(client.list("openbao+kv2://secret/app/").getNames()); // prints [api, db/]

      // List its subfolders too.
      System.out.println(client.kv2("secret").scan("app/").getNames()); // prints [api, db/main]

      // Join a listed name to its folder: if appended, "db#2" would be the key "2" of "db".
      var folder = "openbao+kv2://secret/odd/";
      client.write(UriKt.joinUri(folder, "db#2"), Map.of("user", "app"));
      for (String name : client.list(folder).getNames()) {
        if (name.endsWith("/")) continue;
        try (Secret secret = client.read(UriKt.joinUri(folder, name))) {
          System.out.println(name + " " + secret.getVersion()); // prints db#2 1
        }
      }

      // Search by name.
      for (String uri : client.search("openbao+kv2://secret/", "main").getUris()) {
        System.out.println(uri); // prints openbao+kv2://secret/app/db/main
      }

      // Copy one secret, and rename another.
      client.copy("openbao+kv2://secret/app/api", "openbao+kv2://secret/new/api");
      client.move("openbao+kv2://secret/app/db/main", "openbao+kv2://secret/new/db");
      System.out.println(client.list("openbao+kv2://secret/new/").getNames()); // prints [api, db]
    }
  }
}
