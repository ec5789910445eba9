import java.io.File;
import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.baokit.BlockingClient;
import org.baokit.Client;

/** Creates, uses and closes clients, and prints the resources for tests/lib/part_leaks.py. */
public final class Clients {
  private static final String URI = "openbao+kv2://secret/leaks#token";

  /** Its callbacks refer back to this object. */
  private final BlockingClient client;

  private Clients() throws Exception {
    client =
        Client.builder()
            .set("url", System.getenv("OPENBAO_URL"))
            .set("allowed_mounts", List.of("secret"))
            .tokenFrom(this::token)
            .buildBlocking();
    client.observe((span, outcome) -> token());
  }

  public static void main(String[] counts) throws Exception {
    try (var client = new Clients().client) {
      client.write(URI, "value");
    }
    for (String count : counts) {
      for (int index = 0; index < Integer.parseInt(count); index++) {
        new Clients().use();
        // The collector doesn't see native memory, so garbage would otherwise look like a leak.
        if (index % 500 == 0) {
          System.gc();
        }
      }
      printResources();
    }
  }

  private String token() {
    return System.getenv("OPENBAO_TOKEN");
  }

  private void use() throws Exception {
    try (client;
        var secret = client.read(URI);
        var kept = client.keep(URI)) {
      secret.exposeString();
      kept.current();
    }
  }

  private static void printResources() throws Exception {
    // Cleaners run after one collection, and the next frees what they have released.
    System.gc();
    Thread.sleep(1000);
    System.gc();
    long heap = ManagementFactory.getMemoryMXBean().getHeapMemoryUsage().getUsed() / 1024;
    String status = Files.readString(Path.of("/proc/self/status"));
    System.out.printf(
        "{\"resident\": %s, \"heap\": %d, \"threads\": %d, \"descriptors\": %d}%n",
        status.replaceFirst("(?s).*VmRSS:\\s*(\\d+).*", "$1"),
        heap,
        new File("/proc/self/task").list().length,
        new File("/proc/self/fd").list().length);
  }
}
