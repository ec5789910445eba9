// The library as Java code uses it.

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.security.KeyPairGenerator;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import okhttp3.mockwebserver.MockResponse;
import okhttp3.mockwebserver.MockWebServer;
import org.baokit.BadValueException;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.CallerException;
import org.baokit.KeyPairSigner;
import org.baokit.OkHttpTransport;
import org.baokit.Results;
import org.baokit.Rotation;
import org.baokit.Secret;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class JavaTest {
    private static final String FOLDER = "openbao+kv2://secret/app/";
    private static final String URI = FOLDER + "api";
    private static final InetAddress LOOPBACK = InetAddress.getLoopbackAddress();

    private Process devServer;
    private BlockingClient client;

    @BeforeEach
    void start() throws Exception {
        devServer = new ProcessBuilder(System.getenv("BAOKIT_DEVSERVER")).start();
        client = BlockingClient.fromEnv(env(devServer.inputReader().readLine().replace("listening on ", "")));
    }

    @AfterEach
    void stop() {
        devServer.destroy();
        client.close();
    }

    @Test
    void readmeExampleReadsTheRotatedValue() throws Exception {
        assertEquals("new-value", readmeExample());
    }

    private String readmeExample() throws BaokitException, InterruptedException {
        String uri = "openbao+kv2://secret/quickstart/java#token";
        client.write(uri, "old-value");
        long version = client.rotate(uri, "new-value").getNewVersion();
        try (Secret token = client.withTimeout(20, TimeUnit.SECONDS).readAtLeast(uri, version)) {
            return token.exposeString();
        }
    }

    @Test
    void rotationCreatesAKeyOnlyIfMustExistIsFalse() throws Exception {
        client.write(URI, Map.of("token", "old"));
        String typo = URI + "#tokn";
        assertEquals("FRAGMENT_NOT_FOUND", assertThrows(BaokitException.class, () -> client.rotate(typo, "new")).getCode());
        assertEquals("FRAGMENT_NOT_FOUND", assertThrows(BaokitException.class, () -> client.rotate(typo, "new", true)).getCode());
        var length = assertThrows(BaokitException.class, () -> client.rotateWith(URI + "#token", client.rotation(40)));
        assertEquals("INVALID_VALUE", length.getCode());
        assertEquals(2, client.rotate(typo, "new", false).getNewVersion());
    }

    @Test
    void secretIsWrittenReadAndRotated() throws Exception {
        Results.Change first = client.write(URI, Map.of("token", "old", "port", 5432));
        assertEquals(0, first.getOldVersion());
        assertEquals(2, client.rotate(URI + "#token", "new").getNewVersion());
        assertEquals(3, client.patch(URI, Map.of("user", "app")).getNewVersion());
        try (Secret secret = client.readAtLeast(URI, 3)) {
            assertEquals(3, secret.getVersion());
            assertEquals(Map.of("token", "new", "port", 5432L, "user", "app"), secret.expose());
        }
        try (Rotation rotation = client.rotation(); Rotation resumed = client.rotation(null, rotation.getOperationId())) {
            assertEquals(4, client.rotateWith(URI + "#token", rotation).getNewVersion());
            assertEquals(4, client.rotateWith(URI + "#token", resumed).getNewVersion());
        }
    }

    @Test
    void readAtLeastReturnsTheLatestVersion() throws Exception {
        client.write(URI + "#token", "one");
        client.write(URI + "#token", "two");
        assertEquals("two", client.readAtLeast(URI + "#token", 1).exposeString());
        assertEquals(2, client.unchecked().readAtLeast(URI, 2).getVersion());
        assertEquals("one", client.read(URI + "?version=1#token").exposeString());
        assertEquals("STALE_READ", assertThrows(BaokitException.class, () -> client.readAtLeast(URI, 3)).getCode());
        assertEquals("INVALID_VERSION", assertThrows(BadValueException.class, () -> client.readAtLeast(URI, -1)).getCode());
    }

    @Test
    void secretsAreListedMovedAndDeleted() throws Exception {
        client.write(URI + "#token", "value");
        client.setOwner(URI, "payments");
        assertEquals(Map.of("owner", "payments"), client.metadata(URI).getCustomMetadata());
        assertEquals(client.versions(URI), client.versions(URI));
        assertFalse(client.versions(URI).toString().contains("payments"));
        assertEquals(List.of(URI), client.search(FOLDER, "payments").getUris());
        assertEquals(1, client.copy(URI, FOLDER + "copy").getNewVersion());
        assertEquals(1, client.move(FOLDER + "copy", FOLDER + "moved").getSourceVersion());
        assertEquals(List.of("api", "copy", "moved"), client.list(FOLDER).getNames());
        client.delete(URI);
        assertThrows(CallerException.class, () -> client.read(URI));
        client.undelete(URI, 1);
        assertTrue(client.request("GET", "secret/data/app/api").exposeJson().contains("value"));
        client.destroy(URI, 1);
        assertTrue(client.versions(URI).getVersions().get(0).getDestroyed());
    }

    @Test
    void errorsAreTyped() throws Exception {
        assertEquals("SECRET_NOT_FOUND", assertThrows(CallerException.class, () -> client.read(URI)).getCode());
        assertEquals("INVALID_VERSION", assertThrows(BadValueException.class, () -> client.destroy(URI, -1)).getCode());
        try (var silent = new ServerSocket(0, 1, LOOPBACK); var waiting = BlockingClient.fromEnv(env(silent))) {
            BlockingClient hurried = waiting.withTimeout(200, TimeUnit.MILLISECONDS);
            assertEquals("DEADLINE_EXCEEDED", assertThrows(BaokitException.class, () -> hurried.read(URI)).getCode());
        }
    }

    @Test
    void interruptAbortsTheRequest() throws Exception {
        try (var silent = new ServerSocket(0, 1, LOOPBACK); var waiting = BlockingClient.fromEnv(env(silent), new OkHttpTransport())) {
            var call = new FutureTask<>(() -> waiting.request("POST", "sys/a"));
            Thread thread = new Thread(call);
            thread.start();
            try (Socket connection = silent.accept()) {
                connection.setSoTimeout(60_000);
                assertEquals('P', connection.getInputStream().read());
                thread.interrupt();
                assertInstanceOf(InterruptedException.class, assertThrows(ExecutionException.class, call::get).getCause());
                // Times out unless the client closes the connection.
                connection.getInputStream().readAllBytes();
            }
        }
    }

    @Test
    void watchRunsUntilInterrupted() throws Exception {
        client.write(URI + "#token", "old");
        var versions = new LinkedBlockingQueue<Long>();
        var watch = new FutureTask<>(() -> {
            client.watch(URI, 1, change -> versions.add(change.getVersion()));
            return null;
        });
        Thread thread = new Thread(watch);
        thread.start();
        assertEquals(1, versions.take());
        client.write(URI + "#token", "new");
        assertEquals(2, versions.take());
        thread.interrupt();
        assertInstanceOf(InterruptedException.class, assertThrows(ExecutionException.class, watch::get).getCause());
    }

    @Test
    void secretsApiGetsTokenAndProof() throws Exception {
        var keys = KeyPairGenerator.getInstance("EC");
        keys.initialize(256);
        try (var service = new MockWebServer()) {
            service.start(LOOPBACK, 0);
            service.enqueue(new MockResponse().setHeader("content-type", "application/json").setBody("{\"value\":\"v\",\"version\":1}"));
            String url = "http://127.0.0.1:" + service.getPort();
            try (var app = BlockingClient.viaSecretsApi(url, () -> "access", new KeyPairSigner(keys.generateKeyPair()))) {
                assertEquals("v", app.read(URI + "#token").exposeString());
            }
            assertEquals("DPoP access", service.takeRequest().getHeader("authorization"));
            try (var app = BlockingClient.viaSecretsApi(url, () -> { throw new IOException(); })) {
                assertInstanceOf(IOException.class, assertThrows(BaokitException.class, () -> app.read(URI)).getCause());
            }
        }
    }

    @Test
    void strongReadIsWrapped() throws Exception {
        try (var server = new MockWebServer()) {
            var script = new ScriptedResponses();
            server.setDispatcher(script);
            server.start(LOOPBACK, 0);
            String wrapped = "{\"wrap_info\":{\"token\":\"wrap-1\",\"ttl\":60,\"creation_path\":\"secret/data/app/api\"}}";
            String secret = "{\"data\":{\"data\":{\"token\":\"v\"},\"metadata\":{\"version\":2,\"created_time\":\"2026-01-01T00:00:00Z\"}}}";
            for (String body : List.of(wrapped, secret)) {
                server.enqueue(new MockResponse().setHeader("content-type", "application/json").setBody(body));
            }
            var env = new HashMap<>(env("http://127.0.0.1:" + server.getPort()));
            env.put("OPENBAO_TOKEN_RENEWAL_THRESHOLD", "0");
            try (var reader = BlockingClient.fromEnv(env)) {
                assertEquals("v", reader.read(URI + "#token", 0, true).exposeString());
            }
            assertNotNull(script.requests.take().getHeader("x-vault-wrap-ttl"));
        }
    }

    @Test
    void noMethodNameIsMangled() {
        var classes = Stream.concat(Stream.of(BlockingClient.class), Arrays.stream(Results.class.getClasses()));
        assertFalse(classes.flatMap(it -> Arrays.stream(it.getMethods())).anyMatch(method -> method.getName().contains("-")));
    }

    private static Map<String, String> env(ServerSocket server) {
        return env("http://127.0.0.1:" + server.getLocalPort());
    }

    private static Map<String, String> env(String url) {
        return Map.of("OPENBAO_URL", url, "OPENBAO_TOKEN", "root", "TENANT_ALLOWED_MOUNTS", "secret", "OPENBAO_TIMEOUT", "600");
    }
}
