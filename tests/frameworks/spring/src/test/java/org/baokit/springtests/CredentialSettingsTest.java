package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.baokit.ClientBuilder;
import org.junit.jupiter.api.Test;
import org.springframework.boot.actuate.endpoint.SanitizableData;
import org.springframework.boot.actuate.endpoint.SanitizingFunction;

/** Compares the settings that Actuator hides with core's table of settings. */
class CredentialSettingsTest extends ApplicationFixture {
  private static final Path TABLE = Path.of("../../../core/src/config/table.rs");
  private static final Pattern VARIABLE = Pattern.compile("\"\\*(_[A-Z_]+)\"");

  /** These can hold a secret too, but don't select a login, so the table doesn't mark them. */
  private static final Set<String> UNMARKED =
      Set.of("headers", "proxy", "client_certificate_pem", "client_key_pem");

  private record Row(String name, String source) {
    boolean isCredential() {
      return source.contains(".credential()") || UNMARKED.contains(name);
    }

    /** Returns the setting's properties and variables. */
    Stream<String> keys() {
      List<String> keys = new ArrayList<>();
      keys.add("baokit." + name.replace('_', '-'));
      keys.add("BAOKIT_" + name.toUpperCase(Locale.ROOT));
      for (var variable : VARIABLE.matcher(source).results().toList()) {
        Stream.of("OPENBAO", "HASHICORP", "BAO", "VAULT")
            .forEach(it -> keys.add(it + variable.group(1)));
      }
      return keys.stream();
    }
  }

  @Test
  void actuatorHidesExactlyTheCredentialRows() throws Exception {
    List<Row> rows = rows();
    assertThat(rows).extracting(Row::name).containsAll(ClientBuilder.settingNames());
    assertThat(rows).anyMatch(row -> row.isCredential() && row.name().equals("token"));

    SanitizingFunction sanitizer = start(ROOT).getBean(SanitizingFunction.class);
    assertThat(rows.stream().flatMap(Row::keys).filter(key -> hides(sanitizer, key, "a-value")))
        .containsExactlyInAnyOrderElementsOf(
            rows.stream().filter(Row::isCredential).flatMap(Row::keys).toList());
  }

  @Test
  void usernameDoesNotHideOtherValuesThatContainIt() throws Exception {
    variables.put("OPENBAO_USERNAME", "orders-service");
    SanitizingFunction sanitizer = start(ROOT).getBean(SanitizingFunction.class);
    assertThat(hides(sanitizer, "spring.application.name", "orders-service")).isFalse();
  }

  private static boolean hides(SanitizingFunction sanitizer, String key, String value) {
    return !value.equals(sanitizer.apply(new SanitizableData(null, key, value)).getValue());
  }

  private static List<Row> rows() throws IOException {
    String text = Files.readString(TABLE);
    int start = text.indexOf("pub const SETTINGS");
    String table = text.substring(start, text.indexOf("\n];", start));
    return Stream.of(table.split("Setting::new\\(\""))
        .skip(1)
        .map(source -> new Row(source.substring(0, source.indexOf('"')), source))
        .toList();
  }
}
