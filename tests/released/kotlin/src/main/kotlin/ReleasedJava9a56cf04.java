// A Java program written against commit 9a56cf04; never edited afterwards. Released9a56cf04.kt runs it.

package released9a56cf04;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.BlockingKept;
import org.baokit.BlockingTransit;
import org.baokit.ItemResult;
import org.baokit.Plaintext;
import org.baokit.Results;
import org.baokit.Secret;

public final class ReleasedJava9a56cf04 {
    private static final String URI = "openbao+kv2://secret/9a56cf04/java#user";
    private static final byte[] DATA = {0, -1, 42};

    public static void run() throws BaokitException, InterruptedException {
        try (BlockingClient dev = connect("DEV"); BlockingClient real = connect("REAL")) {
            reads(dev.withTimeout(1, TimeUnit.MINUTES));
            keptValues(dev, real);
            transit(real);
        }
    }

    private static BlockingClient connect(String server) throws BaokitException {
        String url = System.getenv("RELEASED_" + server + "_URL");
        String mounts = "secret,openbao+database:database,openbao+transit:transit,openbao+pki:pki";
        return BlockingClient.fromEnv(Map.of("OPENBAO_URL", url, "OPENBAO_TOKEN", "root", "TENANT_ALLOWED_MOUNTS", mounts));
    }

    private static void assertEqual(Object actual, Object expected) {
        if (!Objects.deepEquals(actual, expected)) {
            throw new AssertionError("expected " + expected + ", found " + actual);
        }
    }

    private static void reads(BlockingClient client) throws BaokitException, InterruptedException {
        long version = client.write(URI, "app").getNewVersion();
        assertEqual(client.read(URI).exposeString(), "app");
        assertEqual(client.read(URI, version).getVersion(), 1L);
        List<ItemResult<Secret>> items = client.readMany(Arrays.asList(URI, URI + "name"));
        assertEqual(items.get(0).get().exposeString(), "app");
        assertEqual(items.get(1).getError().getCode(), "FRAGMENT_NOT_FOUND");
    }

    private static void keptValues(BlockingClient dev, BlockingClient real) throws BaokitException, InterruptedException {
        BlockingKept user = dev.keep("openbao+database://database/app");
        Results.KeptValue first = user.current();
        assertEqual(first.getGeneration(), 1L);
        assertEqual(first.getReason(), "initial");
        String name = user.refresh().getValue().exposeField("username");
        List<String> seen = new ArrayList<>();
        user.changes(value -> {
            seen.add(value.getValue().exposeField("username"));
            user.close();
        });
        assertEqual(seen, List.of(name));
        try (BlockingKept kept = real.keep("openbao+pki://pki/web", "a.test", List.of("b.test"), List.of(), List.of(), 600L)) {
            assertEqual(kept.current().getValue().exposeField("private_key").contains("PRIVATE KEY"), true);
        }
    }

    private static void transit(BlockingClient client) throws BaokitException, InterruptedException {
        BlockingTransit key = client.transit("openbao+transit://transit/orders", "tenant".getBytes(UTF_8));
        try (Plaintext plaintext = key.decrypt(key.rewrap(key.encrypt(DATA)))) {
            assertEqual(plaintext.expose(), DATA);
        }
        String ciphertext = key.rewrapBatch(List.of(key.encryptBatch(List.of(DATA)).get(0).get())).get(0).get();
        assertEqual(key.decryptBatch(List.of(ciphertext)).get(0).get().expose(), DATA);

        BlockingTransit signer = client.transit("openbao+transit://transit/signer", null, null, "sha2-512", "pkcs1v15");
        assertEqual(signer.verify(DATA, signer.sign(DATA)), true);
        String signature = signer.signBatch(List.of(DATA)).get(0).get();
        assertEqual(signer.verifyBatch(List.of(Map.entry(new byte[] {1}, signature))).get(0).get(), false);
    }
}
