package org.baokit.spring;

import java.util.ArrayDeque;
import java.util.BitSet;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.StreamSupport;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.core.env.PropertySource;

/** The keys of a secret, as properties. Nested objects and arrays are flattened as in YAML. */
final class ImportedSecret extends EnumerablePropertySource<SecretLocation> {
  private final SecretImporter importer;
  private final Map<String, String> escaped = new LinkedHashMap<>();

  ImportedSecret(SecretLocation location, Object data, SecretImporter importer) {
    super(location.toString(), location);
    this.importer = importer;
    if (data instanceof Map<?, ?> map) {
      map.forEach((key, value) -> add(location.prefix + key, value));
    }
  }

  /** Returns the importer that all of the application's own imports share, or else a parent's. */
  static Optional<SecretImporter> importer(ConfigurableEnvironment environment) {
    return importers(environment).stream().findFirst();
  }

  /** Returns the importers of the application and of its parents. */
  static List<SecretImporter> importers(ConfigurableEnvironment environment) {
    return importers(environment.getPropertySources());
  }

  static List<SecretImporter> importers(Iterable<PropertySource<?>> sources) {
    return StreamSupport.stream(sources.spliterator(), false)
        .filter(ImportedSecret.class::isInstance)
        .map(source -> ((ImportedSecret) source).importer)
        .distinct()
        .toList();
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
      importer.values.add(value.toString());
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
