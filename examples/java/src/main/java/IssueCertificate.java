import java.nio.file.Path;
import java.util.List;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.BlockingKept;
import org.baokit.CertificateFiles;
import org.baokit.Client;

/** Issues a certificate, and keeps another one renewed in a PEM file. */
public final class IssueCertificate {
  public static void main(String[] arguments) throws BaokitException, InterruptedException {
    var builder = Client.builder().fromEnv().set("allowed_mounts", "openbao+pki:pki");
    try (BlockingClient client = builder.buildBlocking()) {
      // Issue one certificate.
      String uri = "openbao+pki://pki/web";
      var issued = client.issue(uri, "app.example.com", /* altNames= */ List.of("www.example.com"));
      String firstLine = issued.getCertificate().split("\n")[0];
      System.out.println(firstLine); // prints -----BEGIN CERTIFICATE-----
      String privateKey = issued.getPrivateKey().exposeString();
      System.out.println(privateKey.contains("PRIVATE KEY")); // prints true

      // Keep a certificate renewed.
      try (BlockingKept kept = client.keep(uri, "app.example.com");
          var file = CertificateFiles.writePem(kept, Path.of("app.pem"))) {
        System.out.println(kept.current().getGeneration()); // prints 1
        // Run your server here: renewals stop when the handle closes.
      }
    }
  }
}
