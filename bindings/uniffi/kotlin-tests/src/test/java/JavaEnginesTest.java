// Leases, certificates, transit and applied rotations as Java code uses them.

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayInputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.baokit.BadValueException;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.BlockingCreatingRotationSteps;
import org.baokit.BlockingKept;
import org.baokit.BlockingRotationSteps;
import org.baokit.BlockingTransit;
import org.baokit.CertificateFile;
import org.baokit.CertificateFiles;
import org.baokit.DataKey;
import org.baokit.ItemResult;
import org.baokit.Plaintext;
import org.baokit.Results;
import org.baokit.Secret;
import org.baokit.SecretValue;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

@Timeout(120)
class JavaEnginesTest {
    private static final String MOUNTS = "secret,openbao+database:database,openbao+transit:transit,openbao+pki:pki";
    private static final String ORDERS = "openbao+transit://transit/orders";
    private static final byte[] DATA = {0, -1, 42};

    private AutoCloseable stopServer;
    private BlockingClient client;

    private void start(String variable, String... engines) throws Exception {
        Process server = new ProcessBuilder(System.getenv(variable)).redirectErrorStream(true).start();
        // The real server's launcher stops it when its input ends.
        stopServer = variable.equals("BAOKIT_OPENBAO") ? server.getOutputStream() : server::destroy;
        String url = server.inputReader().readLine().replace("listening on ", "");
        client = BlockingClient.fromEnv(Map.of("OPENBAO_URL", url, "OPENBAO_TOKEN", "root", "TENANT_ALLOWED_MOUNTS", MOUNTS));
        for (String engine : engines) {
            client.request("POST", "sys/mounts/" + engine, Map.of("type", engine));
        }
    }

    @AfterEach
    void stop() throws Exception {
        client.close();
        stopServer.close();
    }

    @Test
    void databaseUserIsLeasedAndKept() throws Exception {
        start("BAOKIT_DEVSERVER", "database");
        client.request("POST", "database/roles/app", Map.of("default_ttl", 600, "max_ttl", 3600));
        String uri = "openbao+database://database/app";
        Results.Leased leased = client.lease(uri);
        assertEquals(600, leased.getLeaseDuration());
        assertEquals(900, client.renewLease(uri, leased.getLeaseId(), 900L).getLeaseDuration());
        client.revokeLease(uri, leased.getLeaseId());
        assertThrows(BaokitException.class, () -> client.renewLease(uri, leased.getLeaseId()));

        BlockingKept kept = client.keep(uri);
        assertEquals(1, kept.current().getGeneration());
        assertEquals(System.currentTimeMillis() / 1000.0 + 600, kept.current().getExpiresAt().doubleValue(), 120);
        long generation = kept.refresh().getGeneration();
        List<Long> seen = new ArrayList<>();
        kept.changes(value -> {
            seen.add(value.getGeneration());
            kept.close();
        });
        assertEquals(List.of(generation), seen);

        BlockingKept other = client.keep(uri);
        other.close(1, TimeUnit.MINUTES);
        assertEquals("CLIENT_CLOSED", assertThrows(BaokitException.class, other::current).getCode());
    }

    @Test
    void scheduledRotationCreatesOneVersion() throws Exception {
        start("BAOKIT_DEVSERVER");
        String uri = "openbao+kv2://secret/db";
        BlockingRotationSteps steps = new BlockingCreatingRotationSteps() {
            @Override
            public Map<String, String> create(Secret oldSecret, SecretValue generated) {
                return Map.of("password", generated.exposeString());
            }

            @Override
            public void apply(Secret oldSecret, SecretValue newSecret) {}

            @Override
            public void test(SecretValue newSecret) {}

            @Override
            public void undo(Secret oldSecret, SecretValue newSecret) {}
        };
        var monthly = client.rotation(null, null, /* mustExist */ false).ifOlderThan(30, TimeUnit.DAYS);
        assertEquals(1, client.rotateApplied(uri, monthly, steps).getNewVersion());
        assertEquals(1, client.rotateApplied(uri, monthly, steps).getOldVersion());
        assertEquals(1, client.versions(uri).getCurrentVersion());
        var status = client.rotationStatus("openbao+kv2://secret/").get(0);
        assertEquals(List.of(uri, "ok"), List.of(status.getUri(), status.getState()));
        assertTrue(status.getAge() >= 0);
        assertThrows(BaokitException.class, () -> monthly.ifOlderThan(-1, TimeUnit.DAYS));
    }

    @Test
    void generatedRotationHasTheGivenLengthAndAlphabet() throws Exception {
        start("BAOKIT_DEVSERVER");
        String uri = "openbao+kv2://secret/generated#token";
        var missing = assertThrows(BaokitException.class, () -> client.rotateWith(uri, client.generatedRotation(40)));
        assertEquals("SECRET_NOT_FOUND", missing.getCode());
        client.rotateWith(uri, client.generatedRotation(20, null, null, /* mustExist */ false));
        client.rotateWith(uri, client.generatedRotation(40));
        assertTrue(client.read(uri).exposeString().matches("[A-Za-z0-9]{40}"));

        var digits = client.generatedRotation(25, "0123456789", null);
        client.rotateWith(uri, digits);
        assertTrue(client.read(uri).exposeString().matches("[0-9]{25}"));
        var resumed = client.generatedRotation(25, "0123456789", digits.getOperationId());
        assertEquals(3, client.rotateWith(uri, resumed).getNewVersion());
        assertThrows(BadValueException.class, () -> client.generatedRotation(-1));
    }

    @Test
    void failedStepIsUndone() throws Exception {
        start("BAOKIT_DEVSERVER");
        String uri = "openbao+kv2://secret/db#password";
        client.write(uri, "old");
        List<String> passwords = new ArrayList<>();
        SQLException rejection = new SQLException("the login failed");
        BlockingRotationSteps steps = new BlockingRotationSteps() {
            @Override
            public void apply(Secret oldSecret, SecretValue newSecret) {
                passwords.add(newSecret.exposeField("password"));
            }

            @Override
            public void test(SecretValue newSecret) throws SQLException {
                throw rejection;
            }

            @Override
            public void undo(Secret oldSecret, SecretValue newSecret) {
                passwords.add(oldSecret.exposeJson());
            }
        };
        var error = assertThrows(BaokitException.class, () -> client.rotateApplied(uri, client.rotation("new"), steps));
        assertEquals(rejection.getMessage(), error.getCause().getMessage());
        assertEquals(List.of("new", "{\"password\":\"old\"}"), passwords);

        List<ItemResult<Secret>> results = client.readMany(List.of(uri, "openbao+kv2://secret/missing"));
        assertEquals("old", results.get(0).get().exposeString());
        assertNull(results.get(0).getError());
        assertSame(results.get(1).getError(), assertThrows(BaokitException.class, results.get(1)::get));
    }

    @Test
    void transitAndPkiWorkOnARealServer(@TempDir Path folder) throws Exception {
        start("BAOKIT_OPENBAO", "transit", "pki");
        checkEncryption();
        checkSignatures();
        checkDataKeys();
        checkHmacs();
        checkContexts();
        checkCertificates();
        checkPemFile(folder);
    }

    private void checkEncryption() throws Exception {
        client.request("POST", "transit/keys/orders", Map.of("derived", true));
        BlockingTransit key = client.transit(ORDERS, "tenant".getBytes(UTF_8), null);
        try (Plaintext plaintext = key.decrypt(key.rewrap(key.encrypt(DATA)))) {
            assertArrayEquals(DATA, plaintext.expose());
            assertEquals("Plaintext([redacted])", plaintext.toString());
        }
        String ciphertext = key.rewrapBatch(List.of(key.encryptBatch(List.of(DATA)).get(0).get())).get(0).get();
        List<ItemResult<Plaintext>> results = key.decryptBatch(List.of("malformed", ciphertext));
        assertEquals("REQUEST_REJECTED", results.get(0).getError().getCode());
        assertArrayEquals(DATA, results.get(1).get().expose());
    }

    private void checkSignatures() throws Exception {
        client.request("POST", "transit/keys/signer", Map.of("type", "ecdsa-p256"));
        BlockingTransit key = client.transit("openbao+transit://transit/signer", null, null, "sha2-512");
        assertTrue(key.verify(DATA, key.sign(DATA)));
        String signature = key.signBatch(List.of(DATA)).get(0).get();
        var results = key.verifyBatch(List.of(Map.entry(DATA, signature), Map.entry(new byte[] {1}, signature)));
        assertEquals(List.of(true, false), List.of(results.get(0).get(), results.get(1).get()));
    }

    private void checkDataKeys() throws Exception {
        BlockingTransit key = client.transit(ORDERS, DATA, null);
        try (DataKey dataKey = key.dataKey()) {
            assertEquals(32, dataKey.getPlaintext().expose().length);
            assertArrayEquals(dataKey.getPlaintext().expose(), key.decrypt(dataKey.getCiphertext()).expose());
            assertTrue(dataKey.toString().contains("[redacted]"));
        }
        assertEquals(64, key.decrypt(client.transit(ORDERS, DATA, null, null, null, 512, null).wrappedDataKey()).expose().length);
    }

    private void checkHmacs() throws Exception {
        BlockingTransit key = client.transit(ORDERS);
        String hmac = key.hmac(DATA);
        assertTrue(key.verifyHmac(DATA, hmac));
        assertEquals(hmac, key.hmacBatch(List.of(DATA)).get(0).get());
        var results = key.verifyHmacBatch(List.of(Map.entry(DATA, hmac), Map.entry(new byte[] {1}, hmac)));
        assertEquals(List.of(true, false), List.of(results.get(0).get(), results.get(1).get()));
    }

    private void checkContexts() throws Exception {
        BlockingTransit key = client.transit(ORDERS, null, null, null, null, null, List.of(new byte[] {1}, new byte[] {2}));
        String second = key.encryptBatch(List.of(DATA, DATA)).get(1).get();
        var results = key.decryptBatch(List.of(second, second));
        assertEquals("REQUEST_REJECTED", results.get(0).getError().getCode());
        assertArrayEquals(DATA, results.get(1).get().expose());
    }

    private void checkPemFile(Path folder) throws Exception {
        Path path = folder.resolve("web.pem");
        try (BlockingKept kept = client.keep("openbao+pki://pki/web", "d.test")) {
            var error = assertThrows(BaokitException.class, () -> CertificateFiles.writePem(kept, folder.resolve("no/web.pem")));
            assertEquals("LOCAL_IO", error.getCode());
            try (CertificateFile file = CertificateFiles.writePem(kept, path)) {
                assertEquals(pem(kept.current()), Files.readString(path));
                String next = pem(kept.refresh());
                while (!Files.readString(path).equals(next)) {
                    Thread.sleep(10);
                }
            }
        }
        assertEquals("rw-------", PosixFilePermissions.toString(Files.getPosixFilePermissions(path)));
        assertArrayEquals(new String[] {"web.pem"}, folder.toFile().list());
    }

    private static String pem(Results.KeptValue kept) {
        Map<?, ?> value = (Map<?, ?>) kept.getValue().expose();
        Object ca = ((List<?>) value.get("ca_chain")).get(0);
        return value.get("private_key") + "\n" + value.get("certificate") + "\n" + ca + "\n";
    }

    private void checkCertificates() throws Exception {
        client.request("POST", "pki/root/generate/internal", Map.of("common_name", "CA", "key_type", "ec", "ttl", "24h"));
        client.request("POST", "pki/roles/web", Map.of("allow_any_name", true, "key_type", "ec", "ttl", "1h"));
        String uri = "openbao+pki://pki/web";
        Results.Certificate issued = client.issue(uri, "a.test", List.of("b.test"), List.of("127.0.0.1"), List.of(), 600L);
        X509Certificate certificate = parse(issued.getCertificate());
        assertEquals(3, certificate.getSubjectAlternativeNames().size());
        assertEquals(certificate.getNotAfter().getTime() / 1000, issued.getExpiration());
        assertTrue(issued.getPrivateKey().exposeString().contains("PRIVATE KEY"));
        assertFalse(issued.toString().contains("PRIVATE KEY"));
        try (BlockingKept kept = client.keep(uri, "c.test")) {
            X509Certificate current = parse(kept.current().getValue().exposeField("certificate"));
            assertEquals("CN=c.test", current.getSubjectX500Principal().getName());
        }
    }

    private static X509Certificate parse(String pem) throws Exception {
        var input = new ByteArrayInputStream(pem.getBytes(UTF_8));
        return (X509Certificate) CertificateFactory.getInstance("X.509").generateCertificate(input);
    }
}
