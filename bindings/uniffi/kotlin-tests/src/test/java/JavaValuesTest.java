// The types of JSON libraries are stored exactly or rejected, and errors say whether a secret exists.

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.gson.JsonParser;
import java.io.StringReader;
import java.math.BigDecimal;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import kotlin.ranges.IntRange;
import org.baokit.BadValueException;
import org.baokit.BlockingClient;
import org.baokit.UncheckedBaokitException;
import org.json.JSONArray;
import org.json.JSONObject;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import tools.jackson.databind.json.JsonMapper;

@Timeout(120)
class JavaValuesTest {
    private static final String URI = "openbao+kv2://secret/app#key";
    private static final String MARKER = "marker-secret";
    private static final ObjectMapper JACKSON_2 = new ObjectMapper();
    private static final JsonMapper JACKSON_3 = new JsonMapper();

    private Process devServer;
    private BlockingClient client;

    @BeforeEach
    void start() throws Exception {
        devServer = new ProcessBuilder(System.getenv("BAOKIT_DEVSERVER")).start();
        String url = devServer.inputReader().readLine().replace("listening on ", "");
        client = BlockingClient.fromEnv(Map.of("OPENBAO_URL", url, "OPENBAO_TOKEN", "root", "TENANT_ALLOWED_MOUNTS", "secret"));
        client.write(URI, "old");
    }

    @AfterEach
    void stop() {
        devServer.destroy();
        client.close();
    }

    @ParameterizedTest
    @ValueSource(strings = {"\"new\"", "{}", "{\"a\":[true,null,-7,4294967296,0.1,[],{\"b\":\"c\"}]}"})
    void jacksonNodesAreStoredAsTheirJson(String json) throws Exception {
        assertStored(json, JACKSON_2.readTree(json));
        assertStored("[" + json + "]", List.of(JACKSON_3.readTree(json)));
    }

    @Test
    void jacksonNodesWithoutAnExactFormAreRejected() throws Exception {
        var decimal = new BigDecimal("0.12345678901234567890123");
        var two = JACKSON_2.getNodeFactory();
        assertRejected(two.missingNode(), two.pojoNode(MARKER), two.binaryNode(new byte[1]), two.numberNode(decimal));
        var three = JACKSON_3.getNodeFactory();
        assertRejected(three.missingNode(), three.pojoNode(MARKER), three.binaryNode(new byte[1]), three.numberNode(decimal));
    }

    @ParameterizedTest
    @ValueSource(strings = {"\"" + MARKER + "\"", "null", "[1]", "{\"a\":true}"})
    void nodesOfOtherLibrariesAreRejected(String json) throws Exception {
        assertRejected(JsonParser.parseString(json));
        assertRejected(kotlinx.serialization.json.Json.Default.parseToJsonElement(json));
        assertRejected(jakarta.json.Json.createReader(new StringReader(json)).readValue());
        assertRejected(new JSONObject("{\"a\":" + json + "}"));
    }

    @Test
    void pathsAreRejected() throws Exception {
        assertRejected(Path.of("/"), Path.of("/run", MARKER));
    }

    @Test
    void listLikeIterablesAreArrays() throws Exception {
        Iterable<String> lambda = () -> List.of("a").iterator();
        assertStored("[\"a\"]", lambda);
        assertStored("[1,2,3]", new IntRange(1, 3));
        assertStored("[\"a\",1]", new JSONArray("[\"a\",1]"));
        assertStored("[]", JsonParser.parseString("[]"));
    }

    @Test
    void floatsKeepTheirDigits() throws Exception {
        assertStored("[0.1,0.1]", List.of(0.1f, JACKSON_2.getNodeFactory().numberNode(0.1f)));
        client.write(URI, (float) (1 << 30));
        assertEquals(1 << 30, ((Number) client.read(URI).expose()).intValue());
    }

    @Test
    void errorsHaveIsNotFoundAndServerStatus() {
        var unchecked = client.unchecked();
        assertStatus(true, 404, () -> unchecked.read("openbao+kv2://secret/absent"));
        assertStatus(true, null, () -> unchecked.read(URI + "-absent"));
        assertStatus(false, 404, () -> unchecked.kv2("absent").read("app"));
        assertStatus(false, null, () -> unchecked.read("not a URI"));
    }

    private static void assertStatus(boolean isNotFound, Integer status, Executable call) {
        var error = assertThrows(UncheckedBaokitException.class, call);
        assertEquals(Arrays.asList(isNotFound, status), Arrays.asList(error.isNotFound(), error.getServerStatus()), error.getCode());
    }

    private void assertStored(String json, Object value) throws Exception {
        client.rotate(URI, value, /* mustExist */ false);
        assertEquals(json, JACKSON_2.writeValueAsString(client.read(URI).expose()));
    }

    private void assertRejected(Object... values) throws Exception {
        for (Object value : values) {
            var error = assertThrows(BadValueException.class, () -> client.rotate(URI, value, false), value.getClass().getName());
            assertEquals("INVALID_VALUE", error.getCode());
            assertFalse(error.getMessage().contains(MARKER));
        }
        assertEquals("old", client.read(URI).expose());
    }
}
