package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;

import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.Environment;

class ImportTest extends ApplicationFixture {
  private static final String IMPORT = ROOT + "spring.config.import=";

  @ConfigurationProperties("mail")
  record Mail(String password, int port, List<String> hosts, Map<String, String> headers) {}

  @EnableConfigurationProperties(Mail.class)
  static class WithMail {}

  @ConfigurationProperties(prefix = "strict", ignoreUnknownFields = false)
  record Strict(String host) {}

  @EnableConfigurationProperties(Strict.class)
  static class WithStrict {}

  static class Injected {
    @Value("${mail.password}")
    String password;
  }

  @Test
  void prefixAndNestedValuesBind() throws Exception {
    Servers.write(
        "nested",
        Map.of(
            "password",
            MARKER,
            "port",
            25,
            "hosts",
            List.of("a", "b"),
            "headers",
            Map.of("x", true)));
    var context =
        start(
            IMPORT + "baokit:secret/nested?prefix=mail\nmail.port=1",
            Minimal.class,
            WithMail.class);
    assertThat(context.getBean(Mail.class))
        .isEqualTo(new Mail(MARKER, 25, List.of("a", "b"), Map.of("x", "true")));
    assertThat(context.getEnvironment().getProperty("password")).isNull();
  }

  @Test
  void laterProfilesOverrideEarlierOnesAndMayBeMissing() throws Exception {
    Servers.write("staged", Map.of("a", "base", "b", "base", "c", "base"));
    Servers.write("staged/eu", Map.of("b", "eu", "c", "eu"));
    Servers.write("staged/prod", Map.of("c", "prod"));
    Servers.write("staged/inactive", Map.of("a", "inactive"));
    Environment environment =
        start(
                IMPORT
                    + """
                    baokit:secret/staged,baokit:secret/staged?prefix=plain&profiles=false
                    spring.profiles.active=eu,absent,prod
                    """)
            .getEnvironment();
    assertThat(environment.resolvePlaceholders("${a} ${b} ${c} ${plain.c}"))
        .isEqualTo("base eu prod base");
  }

  @Test
  void severalImportsHaveTheOrderOfImportedFiles() throws Exception {
    List<String> ascending = List.of("shared", "own", "shared/prod", "own/prod");
    for (int rank = 0; rank < ascending.size(); rank++) {
      // Each source competes for the keys of those above it.
      Map<String, String> data = new HashMap<>();
      StringBuilder file = new StringBuilder();
      for (int key = rank; key < ascending.size(); key++) {
        data.put("secret" + key, ascending.get(rank));
        file.append("file%d=%s\n".formatted(key, ascending.get(rank)));
      }
      Servers.write(ascending.get(rank), data);
      Files.writeString(
          folder.resolve(ascending.get(rank).replace('/', '-') + ".properties"), file);
    }
    Environment environment =
        start(
                IMPORT
                    + """
                    shared.properties,own.properties,baokit:secret/shared,baokit:secret/own
                    spring.profiles.active=prod
                    """)
            .getEnvironment();
    for (int key = 0; key < ascending.size(); key++) {
      assertThat(environment.getProperty("secret" + key))
          .isEqualTo(environment.getProperty("file" + key))
          .isEqualTo(ascending.get(key));
    }
  }

  @Test
  void guidesImportsHaveTheOrderOfSpringCloudVault() throws Exception {
    Servers.write("application", Map.of("a", "1", "b", "1", "c", "1", "d", "1"));
    Servers.write("application/prod", Map.of("b", "2", "c", "2", "d", "2"));
    Servers.write("my-app", Map.of("c", "3", "d", "3"));
    Servers.write("my-app/prod", Map.of("d", "4"));
    String imports = Files.readString(Path.of("src/test/resources/vault-order.properties"));
    Environment environment =
        start(ROOT + imports + "spring.profiles.active=prod").getEnvironment();
    assertThat(environment.resolvePlaceholders("${a}${b}${c}${d}")).isEqualTo("1234");
  }

  @Test
  void nestedMountFailsWithAdviceThatWorks() throws Exception {
    Servers.request(
        "POST", "sys/mounts/division/kv", Map.of("type", "kv", "options", Map.of("version", "2")));
    Servers.writeToNewMount("division/kv/data/app", Map.of("a", "nested"));
    Servers.write("beside", Map.of("b", "flat"));
    String imports = "spring.config.import=baokit:secret/beside,baokit:division/kv/app\n";
    String advice = "baokit.allowed-mounts=division/kv,secret";
    String narrow =
        Servers.singleUseLogin("narrow", "path \"division/kv/*\" { capabilities = [\"read\"] }");
    for (String login : List.of(ROOT, narrow)) {
      assertThat(failure(login + imports)).containsSubsequence("Action:", advice);
    }
    assertThat(start(ROOT + imports + advice).getEnvironment().resolvePlaceholders("${a} ${b}"))
        .isEqualTo("nested flat");
  }

  @Test
  void profileFileSuppliesSettingsAndFurtherMounts() throws Exception {
    Servers.write("first", Map.of("a", "first"));
    Servers.request("POST", "sys/mounts/legacy", Map.of("type", "kv"));
    Servers.request("POST", "legacy/second", Map.of("b", "second"));
    Files.writeString(
        folder.resolve("application-prod.properties"),
        IMPORT + "baokit:openbao+kv1://legacy/second");
    Environment environment =
        start("spring.config.import=baokit:secret/first\nspring.profiles.active=prod")
            .getEnvironment();
    assertThat(environment.resolvePlaceholders("${a} ${b}")).isEqualTo("first second");
  }

  @Test
  void optionalSkipsMissingAndDeletedSecrets() throws Exception {
    Servers.write("deleted", Map.of("a", "deleted"));
    Servers.request("DELETE", "secret/data/deleted", null);
    Servers.write("present", Map.of("b", "present"));
    var context =
        start(
            IMPORT
                + "optional:baokit:secret/absent,optional:baokit:secret/deleted,optional:baokit:secret/present");
    assertThat(context.getEnvironment().resolvePlaceholders("${a:none} ${b}"))
        .isEqualTo("none present");
  }

  @Test
  void optionalFailsOnOtherErrors() throws Exception {
    assertThat(failure(IMPORT + "optional:baokit:no-mount/app")).contains("MOUNT_NOT_FOUND");
    String denied =
        Servers.singleUseLogin("denied", "path \"other\" { capabilities = [\"read\"] }");
    assertThat(failure(denied + "spring.config.import=optional:baokit:secret/app"))
        .contains("DENIED");
    try (ServerSocket silent = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
      String unreachable =
          "\nbaokit.timeout=200ms\nbaokit.url=http://127.0.0.1:" + silent.getLocalPort();
      assertThat(failure(IMPORT + "optional:baokit:secret/app" + unreachable))
          .contains("could not import optional:baokit:secret/app");
    }
  }

  @Test
  void kv1MountFailsWithAdviceThatWorks() throws Exception {
    Servers.request("POST", "sys/mounts/unversioned", Map.of("type", "kv"));
    Servers.request("POST", "unversioned/app/prod", Map.of("a", "prod"));
    String optional = "spring.profiles.active=prod\n" + IMPORT + "optional:";
    assertThat(failure(optional + "baokit:unversioned/app"))
        .containsSubsequence(
            "unversioned/app/prod",
            "UNSUPPORTED_ENGINE",
            "Action:",
            "baokit:openbao+kv1://MOUNT/PATH");
    var context = start(optional + "baokit:openbao+kv1://unversioned/app");
    assertThat(context.getEnvironment().getProperty("a")).isEqualTo("prod");
  }

  @Test
  void failedImportGivesShortAnalysisAndClosesClient() throws Exception {
    String login =
        Servers.singleUseLogin("failing", "path \"secret/*\" { capabilities = [\"read\"] }");
    int tokens = Servers.countTokens();
    String analysis = failure(login + "spring.config.import=baokit:secret/absent");
    assertThat(analysis)
        .contains("could not import baokit:secret/absent", "SECRET_NOT_FOUND")
        .containsSubsequence("Action:", "for a folder use list");
    assertThat(analysis.lines()).hasSizeLessThan(15);
    assertThat(log()).doesNotContain("\tat ");
    assertThat(Servers.countTokens()).isEqualTo(tokens);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "secret/app#key",
        "secret/app?version=1",
        "secret/app?prefix=",
        "secret/app?prefix=a&prefix=b"
      })
  void malformedLocationFailsEvenIfOptional(String location) {
    assertThat(failure(IMPORT + "optional:baokit:" + location))
        .contains("is invalid", "write baokit:MOUNT/PATH");
  }

  @Test
  void placeholdersInValuesArriveUnchanged() throws Exception {
    List<String> values =
        List.of(
            "${other}",
            "a${missing}b",
            "${a:${other}}",
            "${open",
            "${${other}",
            "${a{b}",
            "\\${other}",
            "\\\\${other}",
            "\\${open",
            "$${other}}",
            "${}",
            "${a\\:b}");
    Map<String, String> data = new HashMap<>(Map.of("mail.password", "x${other}"));
    StringBuilder aliases = new StringBuilder();
    for (int index = 0; index < values.size(); index++) {
      data.put("value" + index, values.get(index));
      aliases.append("alias%d=<${value%d}>\n".formatted(index, index));
    }
    Servers.write("placeholders", data);
    var context =
        start(
            IMPORT + "baokit:secret/placeholders\nother=replaced\n" + aliases,
            Minimal.class,
            WithMail.class,
            Injected.class);
    assertThat(context.getBean(Injected.class).password).isEqualTo("x${other}");
    assertThat(context.getBean(Mail.class).password()).isEqualTo("x${other}");
    Environment environment = context.getEnvironment();
    for (int index = 0; index < values.size(); index++) {
      String value = values.get(index);
      assertThat(environment.getProperty("value" + index)).isEqualTo(value);
      assertThat(environment.getProperty("alias" + index)).isEqualTo("<" + value + ">");
      assertThat(Binder.get(environment).bind("value" + index, String.class).get())
          .isEqualTo(value);
      assertThat(Binder.get(environment).bind("alias" + index, String.class).get())
          .isEqualTo("<" + value + ">");
      assertThat(context.getBeanFactory().resolveEmbeddedValue("${value" + index + "}"))
          .isEqualTo(value);
    }
  }

  @Test
  void traceLogHasNoImportedValue() throws Exception {
    Servers.write("traced", Map.of("mail.password", MARKER));
    var context =
        start(
            IMPORT + "baokit:secret/traced\nlogging.level.root=trace",
            Minimal.class,
            WithMail.class,
            Injected.class);
    assertThat(context.getBean(Injected.class).password).isEqualTo(MARKER);
    assertThat(log() + context.getEnvironment().getPropertySources())
        .contains("TRACE", "baokit:secret/traced")
        .doesNotContain(MARKER);
  }

  @Test
  void bindingFailureHidesOnlyImportedValues() throws Exception {
    Servers.write("mistyped", Map.of("port", MARKER));
    for (String rest : List.of("?prefix=mail", "\nmail.port=${port}")) {
      assertThat(failure(IMPORT + "baokit:secret/mistyped" + rest, Minimal.class, WithMail.class))
          .contains("could not bind mail.port to int");
    }
    assertThat(
            failure(
                IMPORT + "baokit:secret/mistyped\nmail.port=visible",
                Minimal.class,
                WithMail.class))
        .contains("visible");
  }

  @Test
  void bindingFailureHidesShortValueButNotOthersThatContainIt() throws Exception {
    Servers.write("brief", Map.of("pin", "x7q", "letter", "e"));
    String imports = IMPORT + "baokit:secret/brief\nmail.port=";
    for (String value : List.of("${pin}", "a${pin}b")) {
      assertThat(failure(imports + value, Minimal.class, WithMail.class)).doesNotContain("x7q");
    }
    assertThat(failure(imports + "visible", Minimal.class, WithMail.class)).contains("visible");
  }

  @Test
  void unknownImportedPropertyIsNotPrinted() throws Exception {
    Servers.write("strict", Map.of("strict.old-password", MARKER));
    String properties = IMPORT + "baokit:secret/strict\nstrict.host=mail";
    assertThat(failure(properties, Minimal.class, WithStrict.class))
        .contains("could not bind strict")
        .doesNotContain(MARKER);
  }
}
