// `kv2`, `sys`, `send`, the token calls and the unchecked views, as Java code uses them.

import static java.util.stream.Collectors.toList;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import okhttp3.mockwebserver.MockResponse;
import okhttp3.mockwebserver.MockWebServer;
import okhttp3.mockwebserver.RecordedRequest;
import org.baokit.ApiRequest;
import org.baokit.ApiResponse;
import org.baokit.BadValueException;
import org.baokit.BaokitException;
import org.baokit.BlockingAppRole;
import org.baokit.BlockingClient;
import org.baokit.BlockingKv2;
import org.baokit.BlockingSys;
import org.baokit.CallerException;
import org.baokit.Client;
import org.baokit.ClientBuilder;
import org.baokit.Results;
import org.baokit.Secret;
import org.baokit.UncheckedBaokitException;
import org.baokit.UncheckedClient;
import org.baokit.UncheckedInterruptedException;
import org.baokit.UncheckedKept;
import org.baokit.UriKt;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;

@Timeout(120)
class JavaOperationsTest {
    private static final String URI = "openbao+kv2://secret/app/api#token";
    private static final InetAddress LOOPBACK = InetAddress.getLoopbackAddress();

    private Process devServer;
    private String url;
    private BlockingClient client;

    @BeforeEach
    void start() throws Exception {
        devServer = new ProcessBuilder(System.getenv("BAOKIT_DEVSERVER")).start();
        url = devServer.inputReader().readLine().replace("listening on ", "");
        client = builder(url).set("token", "root").buildBlocking();
    }

    @AfterEach
    void stop() {
        devServer.destroy();
        client.close();
    }

    @Test
    void casProtectsAListedSecret() throws Exception {
        String folder = "openbao+kv2://secret/team/";
        client.write(folder + "50%25", Map.of("API key", "first"), 0);
        String name = client.list(folder).getNames().get(0);
        String secret = UriKt.joinUri(folder, name);
        String key = UriKt.joinUri(folder, name, "API key");
        assertEquals(2, client.unchecked().patch(secret, Map.of("API key", "second"), 1).getNewVersion());
        assertEquals("CAS_CONFLICT", codeOf(() -> client.patch(secret, Map.of("API key", "lost"), 1)));
        assertEquals("CAS_CONFLICT", codeOf(() -> client.write(key, "lost", 1)));
        assertEquals("INVALID_VERSION", assertThrows(BadValueException.class, () -> client.write(key, "lost", -1)).getCode());
        assertEquals("second", client.read(key).exposeString());
    }

    @Test
    void revokeSelfLoadsTheTokenFromItsFunction() throws Exception {
        builder(url).tokenFrom(() -> "root").buildBlocking().revokeSelf();
        assertEquals("AUTHENTICATION_FAILED", codeOf(client::lookupSelf));
    }

    @Test
    void kv2ManagesVersions() throws Exception {
        BlockingKv2 kv = client.kv2("secret");
        assertEquals(1, kv.write("app/api", Map.of("token", "old"), 0).getVersion());
        assertEquals("CAS_CONFLICT", codeOf(() -> kv.write("app/api", Map.of("token", "lost"), 0)));
        assertEquals(2, kv.patch("app/api", Map.of("token", "new"), 1).getNewVersion());
        assertEquals(Map.of("token", "old"), kv.read("app/api", 1).expose());
        assertEquals("STALE_READ", codeOf(() -> kv.read("app/api", null, 3)));
        assertEquals(List.of("app/api"), kv.scan().getNames());
        assertEquals(2, kv.listDetailed("app").getEntries().get(0).getMetadata().getCurrentVersion());

        assertEquals("INVALID_VERSION", codeOf(() -> kv.delete("app/api", new long[0])));
        kv.delete("app/api");
        assertEquals("SECRET_DELETED", codeOf(() -> kv.read("app/api")));
        kv.undelete("app/api", 2);
        kv.destroy("app/api", 1, 2);
        assertTrue(kv.versions("app/api").getVersions().stream().allMatch(Results.Version::getDestroyed));
        kv.destroySecret("app/api");
        assertEquals("SECRET_NOT_FOUND", codeOf(() -> kv.read("app/api")));
    }

    @Test
    void kv2SettingsAreChangedCopies() throws Exception {
        BlockingKv2 kv = client.kv2("secret");
        kv.write("app/api", Map.of("token", "value"));
        var change = new Results.MetadataChange().withMaxVersions(5).withCustomMetadata(Map.of("owner", "canary"));
        kv.patchMetadata("app/api", change);
        assertEquals(5, kv.metadata("app/api").getMaxVersions());
        assertEquals(Map.of("owner", "canary"), kv.metadata("app/api").getCustomMetadata());
        assertNull(change.getCasRequired());
        assertFalse((change + " " + kv.listDetailed("app")).contains("canary"));

        kv.writeConfig(kv.config().withMaxVersions(7));
        assertEquals(new Results.Kv2Config().withMaxVersions(7), kv.config());
    }

    @Test
    void sysManagesMountsAndWrapping() throws Exception {
        BlockingSys sys = client.sys();
        assertFalse(sys.at(url).health().getSealed());
        assertEquals("INVALID_NODE", codeOf(() -> sys.at("http://127.0.0.1:1").health()));
        sys.enableMount("team", "kv", "the team's", Map.of("version", "2"));
        assertEquals(Map.of("version", "2"), sys.mounts().get("team/").getOptions());

        Results.Wrapped wrapped = sys.wrap(Map.of("pin", "canary"), 90);
        assertEquals(90, wrapped.getTtl());
        assertFalse(wrapped.toString().contains(wrapped.getToken().exposeString()));
        assertTrue(client.unwrap(wrapped.getToken()).exposeJson().contains("canary"));
    }

    @Test
    void appRoleTokenIsRenewedAndRevoked() throws Exception {
        client.sys().enableAuth("approle", "approle");
        BlockingAppRole roles = client.sys().appRole();
        roles.putRole("app", new Results.Role(List.of("app")).withTokenTtl(1200));
        assertEquals(1200, roles.role("app").getTokenTtl());

        ClientBuilder login = builder(url)
                .set("role_id", roles.roleId("app").exposeString())
                .set("secret_id", roles.secretId("app").getSecretId().exposeString());
        try (BlockingClient app = login.buildBlocking()) {
            assertTrue(app.lookupSelf().getPolicies().contains("app"));
            assertEquals(1200, app.renewSelf().getLeaseDuration());
            assertEquals(900, app.renewSelf(900).getLeaseDuration());
            app.revokeSelf();
            assertEquals("CLIENT_CLOSED", codeOf(app::lookupSelf));
        }
    }

    @Test
    void numbersOutOfRangeAreRejected() {
        assertEquals("INVALID_VERSION", assertThrows(BadValueException.class, () -> client.kv2("secret").read("a", -1)).getCode());
        assertThrows(BadValueException.class, () -> client.sys().init(259, 2));
        assertThrows(BadValueException.class, () -> new Results.MetadataChange().withMaxVersions(1L << 32));
        assertThrows(BadValueException.class, () -> client.renewSelf(-1));
        assertEquals("INVALID_VALUE", codeOf(() -> client.sys().wrap(Map.of("a", "b"), -1)));
    }

    @Test
    void sendPassesEveryArgument() throws Exception {
        try (var server = new MockWebServer()) {
            server.start(LOOPBACK, 0);
            server.enqueue(new MockResponse().setResponseCode(400).setBody("{\"errors\":[\"no\"]}"));
            ApiRequest request = new ApiRequest("POST", "plugin/call")
                    .withQuery("a", "1")
                    .withHeader("X-Trace", "2")
                    .withBody(Map.of("pin", "canary"))
                    .withToken("other")
                    .withNamespace("team")
                    .withErrorResponses();
            try (var sender = builder("http://127.0.0.1:" + server.getPort()).set("token", "root").buildBlocking();
                    ApiResponse response = sender.send(request)) {
                assertEquals(400, response.getStatus());
            }
            RecordedRequest sent = server.takeRequest();
            assertEquals("POST /v1/plugin/call?a=1 HTTP/1.1", sent.getRequestLine());
            var headers = List.of("x-trace", "x-vault-token", "x-vault-namespace").stream().map(sent::getHeader);
            assertEquals(List.of("2", "other", "team"), headers.toList());
            assertEquals("{\"pin\":\"canary\"}", sent.getBody().readUtf8());
            assertFalse(request.toString().contains("canary"));
        }
        assertThrows(BaokitException.class, () -> client.send(new ApiRequest("GET", "secret/data/missing")));
    }

    @Test
    void timeoutAppliesToEveryView() throws Exception {
        try (var silent = new ServerSocket(0, 16, LOOPBACK);
                var waiting = builder("http://127.0.0.1:" + silent.getLocalPort()).set("token", "root").buildBlocking()) {
            BlockingClient hurried = waiting.withTimeout(50, TimeUnit.MILLISECONDS);
            assertEquals("DEADLINE_EXCEEDED", codeOf(() -> hurried.kv2("secret").config()));
            assertEquals("DEADLINE_EXCEEDED", codeOf(() -> hurried.sys().raft().configuration()));
            assertEquals("DEADLINE_EXCEEDED", codeOf(() -> hurried.send(new ApiRequest("GET", "a"))));
            assertEquals("DEADLINE_EXCEEDED", codeOf(hurried::lookupSelf));
        }
    }

    @Test
    void uncheckedViewWorksInLambdas() {
        client.unchecked().write(URI, "value");
        List<String> uris = List.of(URI);

        UncheckedClient secrets = client.unchecked();
        List<String> values = uris.stream().map(secrets::read).map(Secret::exposeString).collect(toList());

        assertEquals(List.of("value"), values);
        assertEquals("value", secrets.readMany(uris).get(0).getUnchecked().exposeString());
        Supplier<Results.Health> health = secrets.sys()::health;
        assertTrue(health.get().getInitialized());
        try (UncheckedKept kept = secrets.keep(URI)) {
            assertEquals(1, kept.current().getGeneration());
        }
        assertSame(client, secrets.checked());
        secrets.close();
        assertEquals("CLIENT_CLOSED", codeOf(() -> client.read(URI)));
    }

    @Test
    void uncheckedViewWrapsErrors() {
        UncheckedClient secrets = client.unchecked();
        var error = assertThrows(UncheckedBaokitException.class, () -> secrets.kv2("secret").read("missing"));
        assertEquals("SECRET_NOT_FOUND", error.getCode());
        assertEquals(assertInstanceOf(CallerException.class, error.getCause()).getMessage(), error.getMessage());
        assertThrows(UncheckedBaokitException.class, secrets.readMany(List.of(URI)).get(0)::getUnchecked);
    }

    @Test
    void uncheckedViewKeepsTheInterrupt() throws Exception {
        try (var silent = new ServerSocket(0, 16, LOOPBACK);
                var waiting = builder("http://127.0.0.1:" + silent.getLocalPort()).set("token", "root").buildBlocking()) {
            Thread.currentThread().interrupt();
            assertThrows(UncheckedInterruptedException.class, () -> waiting.unchecked().read(URI));
            assertTrue(Thread.interrupted());
        }
    }

    private static ClientBuilder builder(String url) {
        return Client.builder().set("url", url).set("allowed_mounts", "secret").set("timeout", 600);
    }

    private static String codeOf(Executable call) {
        return assertThrows(BaokitException.class, call).getCode();
    }
}
