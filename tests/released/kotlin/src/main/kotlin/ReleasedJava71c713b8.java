// A Java program written against commit 71c713b8; never edited afterwards. Released71c713b8.kt runs it.

package released71c713b8;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import org.baokit.ApiRequest;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.BlockingTransit;
import org.baokit.Client;
import org.baokit.DataKey;
import org.baokit.Results;

public final class ReleasedJava71c713b8 {
    private static final String PATH = "71c713b8/java";
    private static final String ORDERS = "openbao+transit://transit/orders";
    private static final String SIGNER = "openbao+transit://transit/signer";
    private static final byte[] DATA = {0, -1, 42};

    public static void run() throws BaokitException, InterruptedException {
        try (BlockingClient root = connect("root"); BlockingClient unknown = connect("unknown")) {
            referencesAndStats(root);
            transit(root);
            send(unknown.withTimeout(1, TimeUnit.MINUTES));
        }
    }

    private static BlockingClient connect(String token) throws BaokitException {
        return Client.builder()
                .set("url", System.getenv("RELEASED_REAL_URL"))
                .set("token", token)
                .set("allowed_mounts", List.of("secret", "openbao+transit:transit"))
                .buildBlocking();
    }

    private static void assertEqual(Object actual, Object expected) {
        if (!Objects.deepEquals(actual, expected)) {
            throw new AssertionError("expected " + expected + ", found " + actual);
        }
    }

    private static void referencesAndStats(BlockingClient client) throws BaokitException, InterruptedException {
        String secret = "openbao+kv2://secret/" + PATH + "/referenced";
        client.write(secret + "#user", "app");
        assertEqual(client.readReference(secret + "#user").exposeString(), "app");
        assertEqual(client.readReference("optional:" + secret + "#missing"), null);
        assertEqual(client.unchecked().readReference("optional:" + secret + "#user").exposeString(), "app");
        Results.Stats stats = client.stats();
        assertEqual(List.of(stats.getFallbackReads(), stats.getStaleCacheHits()), List.of(0L, 0L));
    }

    /** The client's token is unknown, so only {@code withToken} authorizes these requests. */
    private static void send(BlockingClient client) throws BaokitException, InterruptedException {
        String path = "secret/data/" + PATH + "/sent";
        client.send(new ApiRequest("POST", path).withBody(Map.of("data", Map.of("user", "first"))).withToken("root"));
        ApiRequest patch = new ApiRequest("PATCH", path)
                .withHeader("Content-Type", "application/merge-patch+json")
                .withBody("{\"data\": {\"user\": \"second\"}}".getBytes(UTF_8))
                .withToken("root")
                .withNamespace("");
        assertEqual(client.send(patch).getStatus(), 200);
        ApiRequest read = new ApiRequest("GET", path).withToken("root").withErrorResponses();
        assertEqual(new String(client.send(read).exposeBytes(), UTF_8).contains("second"), true);
        assertEqual(new String(client.send(read.withQuery("version", "1")).exposeBytes(), UTF_8).contains("first"), true);
        assertEqual(client.send(read.withNamespace("missing")).getStatus(), 404);
        assertEqual(client.send(read.withToken("")).getStatus(), 403);
    }

    private static void transit(BlockingClient client) throws BaokitException, InterruptedException {
        byte[] context = {1};
        byte[] row = {2};
        String ciphertext = client.transit(ORDERS, context, row).encrypt(DATA);
        BlockingTransit batch = client.transit(ORDERS, null, row, null, null, null, List.of(context));
        assertEqual(batch.decryptBatch(List.of(ciphertext)).get(0).get().expose(), DATA);
        try (DataKey dataKey = client.transit(ORDERS, context, null, null, null, 512, null).dataKey()) {
            assertEqual(dataKey.getPlaintext().expose().length, 64);
        }
        String signature = client.transit(SIGNER, null, null, "sha2-512", "pkcs1v15").sign(DATA);
        assertEqual(client.transit(SIGNER, null, null, "sha2-512", "pkcs1v15", null, null).verify(DATA, signature), true);
        assertEqual(client.transit(SIGNER, null, null, "sha2-512").verify(DATA, signature), false);
    }
}
