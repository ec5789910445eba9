// The warnings about JVM properties that the Rust transport ignores. The clients send no request.

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.logging.Logger;
import okhttp3.tls.HeldCertificate;
import org.baokit.BlockingClient;
import org.baokit.Client;
import org.baokit.ClientBuilder;
import org.baokit.OkHttpTransport;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

@DisabledIfEnvironmentVariable(named = "BAOKIT_LIBRARY", matches = "mobile", disabledReason = "it has no Rust transport")
class JavaJvmSettingsTest {
    private static final String URL = "https://openbao.invalid:8200";
    private static final Map<String, String> ALL =
            Map.of("javax.net.ssl.trustStore", "canary", "javax.net.ssl.keyStore", "canary", "https.proxyHost", "canary");

    @ParameterizedTest
    @CsvSource({
        "javax.net.ssl.trustStore, https://openbao.invalid, OPENBAO_CACERT",
        "javax.net.ssl.keyStore, https://openbao.invalid, OPENBAO_CLIENT_CERT",
        "https.proxyHost, https://openbao.invalid, OPENBAO_PROXY_ADDR",
        "http.proxyHost, http://openbao.invalid, OPENBAO_PROXY_ADDR",
        "socksProxyHost, https://openbao.invalid, OkHttpTransport",
    })
    void warningNamesThePropertyAndItsReplacement(String property, String url, String replacement) throws Exception {
        List<String> warnings = warnings(Map.of(property, "canary"), builder(url)::buildBlocking);
        assertEquals(1, warnings.size(), warnings::toString);
        assertTrue(warnings.get(0).startsWith(property + " has no effect") && warnings.get(0).contains(replacement));
        assertFalse(warnings.get(0).contains("canary"));
    }

    @Test
    void everyFactoryWarns() throws Exception {
        assertEquals(3, warnings(ALL, () -> BlockingClient.fromEnv(Map.of("OPENBAO_URL", URL, "OPENBAO_TOKEN", "t"))).size());
        assertEquals(3, warnings(ALL, () -> BlockingClient.viaSecretsApi(URL, () -> "t")).size());
    }

    @Test
    void ownSettingsOrTransportSilenceIt() throws Exception {
        HeldCertificate certificate = new HeldCertificate.Builder().build();
        ClientBuilder configured = builder(URL)
                .set("ca_pem", certificate.certificatePem())
                .set("client_certificate_pem", certificate.certificatePem())
                .set("client_key_pem", certificate.privateKeyPkcs8Pem())
                .set("proxy", "http://proxy.invalid:3128");
        assertEquals(List.of(), warnings(ALL, configured::buildBlocking));
        assertEquals(List.of(), warnings(ALL, builder(URL).transport(new OkHttpTransport())::buildBlocking));
    }

    @Test
    void propertyThatDoesNotApplyIsNotReported() throws Exception {
        assertEquals(List.of(), warnings(ALL, builder("http://openbao.invalid")::buildBlocking));
        var exempt = Map.of("https.proxyHost", "canary", "http.nonProxyHosts", "*.invalid");
        assertEquals(List.of(), warnings(exempt, builder(URL)::buildBlocking));
        assertEquals(List.of(), warnings(Map.of("https.proxyHost", "canary"), builder("https://127.0.0.1:1")::buildBlocking));
    }

    private static ClientBuilder builder(String url) {
        return Client.builder().set("url", url).set("token", "t");
    }

    private static List<String> warnings(Map<String, String> properties, Callable<BlockingClient> create) throws Exception {
        List<String> warnings = new ArrayList<>();
        Properties original = (Properties) System.getProperties().clone();
        Logger logger = Logger.getLogger("baokit");
        logger.setFilter(record -> !warnings.add(record.getMessage()));
        properties.forEach(System::setProperty);
        try {
            create.call().close();
        } finally {
            System.setProperties(original);
            logger.setFilter(null);
        }
        return warnings.stream().filter(warning -> warning.contains("its own HTTP stack")).toList();
    }
}
