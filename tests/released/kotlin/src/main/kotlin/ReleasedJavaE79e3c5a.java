// A Java program written against commit e79e3c5a; never edited afterwards. ReleasedE79e3c5a.kt runs it.

package releasede79e3c5a;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import org.baokit.ApiRequest;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.BlockingKept;
import org.baokit.BlockingTransit;
import org.baokit.Client;
import org.baokit.ClientBuilder;
import org.baokit.DataKey;
import org.baokit.LoginRequest;
import org.baokit.Results;
import org.baokit.UncheckedBaokitException;
import org.baokit.UncheckedClient;

public final class ReleasedJavaE79e3c5a {
    private static final String PATH = "e79e3c5a/java";
    private static final String URI = "openbao+kv2://secret/" + PATH + "#user";
    private static final String ORDERS = "openbao+transit://transit/orders";
    private static final byte[] DATA = {0, -1, 42};

    public static void run() throws BaokitException, InterruptedException {
        LoginRequest login = new LoginRequest("auth/userpass/login/app", Map.of("password", "password"));
        try (BlockingClient dev = builder("DEV").set("token", "root").buildBlocking();
                BlockingClient real = builder("REAL").tokenFrom(() -> "root").buildBlocking();
                BlockingClient user = builder("REAL").loginFrom(() -> login).buildBlocking()) {
            observerAndStats(dev.unchecked(), dev);
            endpoints(real);
            transit(real);
            assertEqual(user.lookupSelf().getPolicies().contains("app"), true);
            BlockingKept kept = dev.keep("openbao+lease://database/app");
            assertEqual(kept.current().getExpiresAt() > 0, true);
            kept.close(1, TimeUnit.MINUTES);
        }
    }

    private static ClientBuilder builder(String server) {
        return Client.builder()
                .fromEnv(Map.of("OPENBAO_URL", System.getenv("RELEASED_" + server + "_URL")))
                .set("allowed_mounts", List.of("secret", "openbao+lease:database", "openbao+transit:transit"))
                .set("timeout", Duration.ofMinutes(1));
    }

    private static void assertEqual(Object actual, Object expected) {
        if (!Objects.deepEquals(actual, expected)) {
            throw new AssertionError("expected " + expected + ", found " + actual);
        }
    }

    private static void observerAndStats(UncheckedClient unchecked, BlockingClient client) throws BaokitException {
        List<String> ended = new CopyOnWriteArrayList<>();
        client.observe((span, outcome) -> ended.add(span.getName() + " " + outcome.getError()));
        try {
            unchecked.read(URI);
            throw new AssertionError("the secret exists");
        } catch (UncheckedBaokitException error) {
            assertEqual(error.getCode(), "SECRET_NOT_FOUND");
        }
        assertEqual(ended.contains("baokit.read SECRET_NOT_FOUND"), true);
        Results.Stats stats = client.stats();
        assertEqual(List.of(stats.getAttempts() > 0, stats.getFailovers(), stats.getCacheHits()), List.of(true, 0L, 0L));
        Results.OperationStats read = stats.getOperations().get(0);
        assertEqual(List.of(read.getOperation(), read.getCode(), read.getCalls()), List.of("read", "SECRET_NOT_FOUND", 1L));
    }

    private static void endpoints(BlockingClient client) throws BaokitException, InterruptedException {
        client.write(URI, "app");
        assertEqual(client.read(URI, 0, true).exposeString(), "app");
        assertEqual(client.kv2("secret").read(PATH).getVersion(), 1L);
        assertEqual(client.sys().health().getSealed(), false);
        ApiRequest request = new ApiRequest("GET", "secret/data/" + PATH).withQuery("version", "2").withErrorResponses();
        assertEqual(client.send(request).getStatus(), 404);
    }

    private static void transit(BlockingClient client) throws BaokitException, InterruptedException {
        BlockingTransit key = client.transit(ORDERS);
        assertEqual(key.verifyHmac(DATA, key.hmac(DATA)), true);
        try (DataKey dataKey = client.transit(ORDERS, DATA, null, null, null, 128, null).dataKey()) {
            assertEqual(client.transit(ORDERS, DATA).decrypt(dataKey.getCiphertext()).expose(), dataKey.getPlaintext().expose());
        }
    }
}
