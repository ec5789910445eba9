package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.boot.json.JsonParserFactory;

/**
 * Runs tests/vectors/resolvers.json. A case imports its secret, and reads its key as a property.
 */
@SuppressWarnings("unchecked")
class ResolverVectorsTest extends ApplicationFixture {
  private static String settings;

  record Case(Map<String, Object> fields) {
    String get(String name) {
      return (String) fields.get(name);
    }

    String prefix() {
      return Boolean.TRUE.equals(fields.get("optional")) ? "optional:" : "";
    }

    /** An import can neither select a version nor require a key. */
    boolean isImportable() {
      return !get("uri").contains("?version=") && !"FRAGMENT_NOT_FOUND".equals(get("code"));
    }

    void checkError(String message) {
      assertThat(message).contains(get("code"), (String) fields.getOrDefault("says", ""));
    }

    void checkLog(String log) {
      assertThat(log).doesNotContain("canary", " WARN ");
    }
  }

  @BeforeAll
  static void setUpServer() throws Exception {
    List<String> mounts = load("references.json", "mounts");
    settings = ROOT + "baokit.allowed-mounts=" + String.join(",", mounts) + "\n";
    List<List<?>> requests = load("references.json", "setup");
    for (List<?> it : requests) {
      Servers.request((String) it.get(0), (String) it.get(1), (Map<String, ?>) it.get(2));
    }
  }

  @ParameterizedTest
  @MethodSource("cases")
  void resolvesAsSpecified(Case vector) throws Exception {
    if (vector.isImportable()) {
      checkImport(vector);
    } else {
      checkClient(vector);
    }
    vector.checkLog(log());
  }

  private void checkImport(Case vector) throws IOException {
    // Boot reads a properties file as ISO 8859-1.
    String[] parts = vector.get("uri").replace("\ufeff", "\\ufeff").split("#");
    String path = parts[0].replaceFirst("^openbao\\+kv2://", "");
    String properties =
        settings
            + "spring.config.import="
            + vector.prefix()
            + "baokit:"
            + path
            + "?prefix=imported";
    if (vector.get("code") == null) {
      assertThat(start(properties).getEnvironment().getProperty("imported." + parts[1]))
          .isEqualTo(vector.get("value"));
    } else {
      vector.checkError(failure(properties));
    }
  }

  private void checkClient(Case vector) throws Exception {
    BlockingClient client = start(settings).getBean(BlockingClient.class);
    String reference = vector.prefix() + vector.get("uri");
    if (vector.get("code") == null) {
      try (var secret = client.readReference(reference)) {
        assertThat(secret == null ? null : secret.expose()).isEqualTo(vector.get("value"));
      }
    } else {
      vector.checkError(
          assertThrows(BaokitException.class, () -> client.readReference(reference)).getMessage());
    }
  }

  static Stream<Case> cases() throws IOException {
    List<Map<String, Object>> cases = load("resolvers.json", "cases");
    return cases.stream().map(Case::new);
  }

  private static <T> List<T> load(String file, String key) throws IOException {
    String json = Files.readString(Path.of("../../vectors", file));
    return (List<T>) JsonParserFactory.getJsonParser().parseMap(json).get(key);
  }
}
