import static java.nio.charset.StandardCharsets.UTF_8;

import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Client;
import org.baokit.Plaintext;

/** Encrypts a field with a transit key, and moves the ciphertext to the newest key version. */
public final class EncryptField {
  public static void main(String[] arguments) throws BaokitException, InterruptedException {
    var builder = Client.builder().fromEnv().set("allowed_mounts", "openbao+transit:transit");
    try (BlockingClient client = builder.buildBlocking()) {
      // Encrypt and decrypt.
      String uri = "openbao+transit://transit/customers";
      byte[] associatedData = "customer-42".getBytes(UTF_8);
      var key = client.transit(uri, /* context= */ null, associatedData);
      String ciphertext = key.encrypt("ada@example.com".getBytes(UTF_8)); // store this string
      try (Plaintext email = key.decrypt(ciphertext)) {
        System.out.println(new String(email.expose(), UTF_8)); // prints ada@example.com
      }

      // Rotate the key, and encrypt again.
      client.request("POST", "transit/keys/customers/rotate");
      try (Plaintext email = key.decrypt(ciphertext);
          Plaintext again = key.decrypt(key.encrypt(email.expose()))) {
        System.out.println(new String(again.expose(), UTF_8)); // prints ada@example.com
      }
    }
  }
}
