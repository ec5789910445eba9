package org.baokit.spring;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.baokit.BlockingClient;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.EnumerablePropertySource;

/** The keys of a secret, as properties. Nested objects and arrays are flattened as in YAML. */
final class ImportedSecret extends EnumerablePropertySource<SecretLocation> {
  /** The client that read the secret. */
  final BlockingClient client;

  private final Map<String, String> escaped = new LinkedHashMap<>();
  private final List<String> values = new ArrayList<>();

  ImportedSecret(SecretLocation location, Object data, BlockingClient client) {
    super(location.toString(), location);
    this.client = client;
    if (data instanceof Map<?, ?> map) {
      map.forEach((key, value) -> add(location.prefix + key, value));
    }
  }

  static List<ImportedSecret> all(ConfigurableEnvironment environment) {
    return environment.getPropertySources().stream()
        .filter(ImportedSecret.class::isInstance)
        .map(ImportedSecret.class::cast)
        .toList();
  }

  /**
   * Returns whether the text contains an imported value, or is an item of a comma-separated one.
   */
  static boolean isRevealedBy(String text, ConfigurableEnvironment environment) {
    return all(environment).stream()
        .flatMap(secret -> secret.values.stream())
        .filter(value -> !value.isBlank())
        .anyMatch(
            value ->
                text.contains(value)
                    || Arrays.stream(value.split(",")).map(String::trim).anyMatch(text::equals));
  }

  @Override
  public String[] getPropertyNames() {
    return escaped.keySet().toArray(String[]::new);
  }

  @Override
  public Object getProperty(String name) {
    return escaped.get(name);
  }

  /** Recurses as deep as the secret is nested, which the client limits. */
  private void add(String name, Object value) {
    if (value instanceof Map<?, ?> map) {
      map.forEach((key, item) -> add(name + "." + key, item));
    } else if (value instanceof List<?> list) {
      if (list.isEmpty()) {
        add(name, "");
      }
      for (int index = 0; index < list.size(); index++) {
        add(name + "[" + index + "]", list.get(index));
      }
    } else if (value != null) {
      values.add(value.toString());
      escaped.put(name, escapePlaceholders(value.toString()));
    }
  }

  /**
   * Puts a backslash before each placeholder. Spring would keep it before one that isn't closed.
   */
  private static String escapePlaceholders(String value) {
    Deque<Integer> openBraces = new ArrayDeque<>();
    BitSet closedBraces = new BitSet();
    for (int index = 0; index < value.length(); index++) {
      if (value.charAt(index) == '{') {
        openBraces.push(index);
      } else if (value.charAt(index) == '}' && !openBraces.isEmpty()) {
        closedBraces.set(openBraces.pop());
      }
    }
    StringBuilder result = new StringBuilder();
    for (int index = 0; index < value.length(); index++) {
      if (value.charAt(index) == '$' && closedBraces.get(index + 1)) {
        result.append('\\');
      }
      result.append(value.charAt(index));
    }
    return result.toString();
  }
}
