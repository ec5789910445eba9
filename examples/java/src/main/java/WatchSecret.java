import java.util.function.Consumer;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.BlockingKept;
import org.baokit.Client;
import org.baokit.Results;
import org.baokit.Secret;
import org.baokit.UncheckedClient;

/** Keeps a secret up to date, and reacts to each change. */
public final class WatchSecret {
  public static void main(String[] arguments) throws BaokitException, InterruptedException {
    var builder = Client.builder().fromEnv().set("allowed_mounts", "secret");
    try (BlockingClient client = builder.buildBlocking()) {
      client.write("openbao+kv2://secret/app/api#token", "one");

      // Keep the current value in memory.
      try (BlockingKept kept = client.keep("openbao+kv2://secret/app/api")) {
        System.out.println(kept.current().getValue().exposeField("token")); // prints one
      }

      // React to each change.
      String uri = "openbao+kv2://secret/app/api";
      UncheckedClient unchecked = client.unchecked(); // for use in a lambda
      Consumer<Results.Watched> listener =
          change -> {
            if (change.isDeleted()) {
              Thread.currentThread().interrupt();
              return;
            }
            try (Secret token = unchecked.readAtLeast(uri + "#token", change.getVersion())) {
              System.out.println("reloading " + token.exposeString()); // prints reloading one
            }
            changeElsewhere(unchecked, change.getVersion());
          };
      try {
        client.watch(uri, /* everySeconds= */ 1, listener); // blocks this thread
      } catch (InterruptedException stopped) {
        System.out.println("stopped watching");
      }
    }
  }

  /** Stands in for another process, which replaces the secret and then deletes it. */
  private static void changeElsewhere(UncheckedClient client, long seen) {
    if (seen == 1) {
      client.write("openbao+kv2://secret/app/api#token", "two");
    } else {
      client.delete("openbao+kv2://secret/app/api");
    }
  }
}
