package org.baokit.springtests;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.util.List;
import java.util.Map;
import java.util.jar.JarFile;
import org.baokit.BlockingClient;
import org.baokit.Client;
import org.baokit.ClientBuilder;
import org.baokit.spring.BaokitAutoConfiguration;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.springframework.boot.json.JsonParserFactory;
import org.springframework.context.annotation.Bean;

class ClientTest extends ApplicationFixture {
  private static final String URI = "openbao+kv2://secret/client#key";
  private static final String IMPORT = "spring.config.import=baokit:secret/client\n";
  private static final String READER = "path \"secret/*\" { capabilities = [\"read\"] }";

  static class OwnClient {
    @Bean
    BlockingClient own() throws Exception {
      return Client.builder().set("url", Servers.OPENBAO).set("token", "root").buildBlocking();
    }
  }

  @BeforeAll
  static void writeSecret() throws Exception {
    Servers.write("client", Map.of("key", MARKER));
  }

  @Test
  void importsAndBeanShareOneLogin() throws Exception {
    var context =
        start(
            Servers.singleUseLogin("shared", READER)
                + "spring.config.import=baokit:secret/client,baokit:secret/client?prefix=again");
    BlockingClient client = context.getBean(BlockingClient.class);
    assertThat(client.read(URI).exposeString()).isEqualTo(MARKER);
    context.close();
    assertThatThrownBy(() -> client.read(URI)).hasMessageContaining("CLIENT_CLOSED");
  }

  @Test
  void ownBeanReplacesClientAfterImports() throws Exception {
    String login = Servers.singleUseLogin("replaced", READER);
    int tokens = Servers.countTokens();
    assertThat(
            start(login + IMPORT, Minimal.class, OwnClient.class)
                .getBeansOfType(BlockingClient.class))
        .containsOnlyKeys("own");
    assertThat(Servers.countTokens()).isEqualTo(tokens);
  }

  @Test
  void variablesConfigureClientWithoutImports() throws Exception {
    variables.putAll(
        Map.of(
            "BAO_ADDR",
            Servers.OPENBAO,
            "OPENBAO_TOKEN",
            "root",
            "TENANT_ALLOWED_MOUNTS",
            "secret"));
    assertThat(start("").getBean(BlockingClient.class).read(URI).exposeString()).isEqualTo(MARKER);
  }

  @Test
  void propertiesOverrideVariables() throws Exception {
    variables.putAll(Map.of("OPENBAO_TOKEN", "wrong", "TENANT_ALLOWED_MOUNTS", "other"));
    var context =
        start(
            "baokit.urls[0]="
                + Servers.OPENBAO
                + "\nbaokit.token=root\nbaokit.allowedMounts=a,secret\nbaokit.cache_ttl=1h");
    BlockingClient client = context.getBean(BlockingClient.class);
    Servers.write("cached", Map.of("key", "old"));
    client.read("openbao+kv2://secret/cached").close();
    Servers.write("cached", Map.of("key", "new"));
    assertThat(client.read("openbao+kv2://secret/cached#key").exposeString()).isEqualTo("old");
  }

  @Test
  void explicitMountsRestrictImports() {
    assertThat(failure(ROOT + IMPORT + "baokit.allowed-mounts=other"))
        .contains("TENANT_MOUNT_MISMATCH");
    variables.put("TENANT_ALLOWED_MOUNTS", "other");
    assertThat(failure(ROOT + IMPORT)).contains("TENANT_MOUNT_MISMATCH");
  }

  @Test
  void providerSelectsSchemeOfImports() throws Exception {
    assertThat(
            start(ROOT + IMPORT + "baokit.provider=hashicorp+kv2")
                .getEnvironment()
                .getProperty("key"))
        .isEqualTo(MARKER);
  }

  @Test
  void unknownInvalidAndImportedSettingsFail() throws Exception {
    assertThat(failure(ROOT + "baokit.timout=1")).contains("baokit.timout is unknown");
    assertThat(failure(ROOT + "baokit.timeout=soon")).contains("INVALID_SETTING", "timeout");
    Servers.write("settings", Map.of("baokit.token", MARKER));
    assertThat(failure(ROOT + "spring.config.import=baokit:secret/settings"))
        .contains("changes a setting");
  }

  @Test
  void warningBeforeLoggingStartsIsLoggedOnce() throws Exception {
    variables.put("BAO_MAX_RETRIES", "7");
    start(ROOT + IMPORT);
    assertThat(log()).containsOnlyOnce("BAO_MAX_RETRIES has no effect");
  }

  @Test
  void disabledStarterNeedsNoServer() throws Exception {
    var context =
        start(
            IMPORT
                + "baokit.enabled=false\n"
                + "baokit.datasource.credential=openbao+database://database/app");
    assertThat(context.getBeansOfType(BlockingClient.class)).isEmpty();
    assertThat(context.getEnvironment().getProperty("key")).isNull();
  }

  @Test
  void metadataHasEverySettingAndOnlyKnownNames() throws Exception {
    List<?> properties;
    try (JarFile jar =
        new JarFile(
            BaokitAutoConfiguration.class
                .getProtectionDomain()
                .getCodeSource()
                .getLocation()
                .toURI()
                .getPath())) {
      byte[] json =
          jar.getInputStream(jar.getEntry("META-INF/spring-configuration-metadata.json"))
              .readAllBytes();
      properties =
          (List<?>)
              JsonParserFactory.getJsonParser().parseMap(new String(json, UTF_8)).get("properties");
    }
    List<String> names =
        properties.stream().map(it -> (String) ((Map<?, ?>) it).get("name")).toList();
    StringBuilder all = new StringBuilder();
    for (String setting : ClientBuilder.settingNames()) {
      if (!setting.equals("secrets_api")) {
        assertThat(names).contains("baokit." + setting.replace('_', '-'));
      }
    }
    for (Object property : properties) {
      boolean isList = ((Map<?, ?>) property).get("type").toString().contains("List");
      all.append(((Map<?, ?>) property).get("name")).append(isList ? "[0]" : "").append("=true\n");
    }
    // The client rejects the provider, so the starter has accepted every name.
    assertThat(failure(IMPORT + all)).contains("could not create the client");
  }
}
