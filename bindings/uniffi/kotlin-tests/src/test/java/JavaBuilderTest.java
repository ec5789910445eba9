// The builder as Java code uses it.

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import okhttp3.mockwebserver.MockResponse;
import okhttp3.mockwebserver.MockWebServer;
import okhttp3.mockwebserver.RecordedRequest;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.Client;
import org.baokit.ClientBuilder;
import org.baokit.LoginRequest;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class JavaBuilderTest {
    private static final String CANARY = "canary-2e77";
    private static final String GRANT =
            "{\"auth\": {\"client_token\": \"granted\", \"lease_duration\": 3600, \"renewable\": false}, \"data\": {}}";

    private final MockWebServer server = new MockWebServer();
    private final ScriptedResponses script = new ScriptedResponses();
    private Map<String, String> env;

    @BeforeEach
    void start() throws IOException {
        server.setDispatcher(script);
        server.start(InetAddress.getByName("127.0.0.1"), 0);
        env = Map.of("OPENBAO_URL", "http://127.0.0.1:" + server.getPort());
        for (int i = 0; i < 4; i++) {
            server.enqueue(new MockResponse().setHeader("Content-Type", "application/json").setBody(GRANT));
        }
    }

    @AfterEach
    void stop() throws IOException {
        server.close();
    }

    @Test
    void readmeExampleLogsInWithTheJwt() throws Exception {
        RecordedRequest login = firstRequest(readmeExample(() -> CANARY));
        assertEquals("/v1/auth/jwt/login", login.getPath());
        assertTrue(login.getBody().readUtf8().contains(CANARY));
    }

    private BlockingClient readmeExample(Callable<String> identityToken) throws BaokitException {
        BlockingClient client = Client.builder()
                .fromEnv(env)
                .set("auth_role", "app")
                .set("allowed_mounts", List.of("secret"))
                .set("timeout", Duration.ofSeconds(60))
                .jwtFrom(identityToken)
                .buildBlocking();
        return client;
    }

    @Test
    void loginFunctionRunsOnAnotherThread() throws Exception {
        Thread caller = Thread.currentThread();
        ClientBuilder builder = Client.builder().fromEnv(env).loginFrom(() -> {
            assertNotEquals(caller, Thread.currentThread());
            return new LoginRequest("auth/plugin/login", Map.of("proof", CANARY));
        });
        RecordedRequest login = firstRequest(builder.buildBlocking());
        assertEquals("/v1/auth/plugin/login", login.getPath());
        assertEquals("{\"proof\":\"" + CANARY + "\"}", login.getBody().readUtf8());
    }

    @Test
    void propertiesAndTokenFunctionApply() throws Exception {
        Map<String, String> properties = Map.of("namespace", "team", "renewal_threshold", "0s");
        ClientBuilder builder = Client.builder().fromEnv(env).setAll(properties).tokenFrom(() -> CANARY);
        RecordedRequest request = firstRequest(builder.buildBlocking());
        assertEquals(CANARY, request.getHeader("X-Vault-Token"));
        assertEquals("team", request.getHeader("X-Vault-Namespace"));
        assertTrue(ClientBuilder.settingNames().containsAll(properties.keySet()));
    }

    @Test
    void checkedExceptionIsTheCause() throws Exception {
        IOException thrown = new IOException(CANARY);
        try (BlockingClient client = readmeExample(() -> {
            throw thrown;
        })) {
            BaokitException error = assertThrows(BaokitException.class, () -> client.request("GET", "a/b"));
            assertEquals("LOCAL_IO", error.getCode());
            assertTrue(Stream.iterate(error.getCause(), Objects::nonNull, Throwable::getCause).anyMatch(thrown::equals));
            assertFalse(error.getMessage().contains(CANARY));
        }
    }

    private RecordedRequest firstRequest(BlockingClient client) throws Exception {
        try (client) {
            client.request("GET", "a/b").close();
        }
        return script.requests.poll(60, TimeUnit.SECONDS);
    }
}
