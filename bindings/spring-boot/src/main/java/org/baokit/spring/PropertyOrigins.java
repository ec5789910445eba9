package org.baokit.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;
import org.springframework.boot.context.properties.source.ConfigurationProperty;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySource;
import org.springframework.boot.context.properties.source.IterableConfigurationPropertySource;
import org.springframework.core.env.PropertySource;

/** Traces a binder's properties, through placeholders, to an import or a client's credential. */
final class PropertyOrigins {
  private final List<ConfigurationPropertySource> sources = new ArrayList<>();
  private final List<PropertySource<?>> propertySources = new ArrayList<>();

  PropertyOrigins(Iterable<ConfigurationPropertySource> binderSources) {
    for (ConfigurationPropertySource source : binderSources) {
      sources.add(source);
      if (source.getUnderlyingSource() instanceof PropertySource<?> underlying) {
        propertySources.add(underlying);
      }
    }
  }

  List<PropertySource<?>> propertySources() {
    return propertySources;
  }

  boolean hasImports() {
    return !ImportedSecret.importers(propertySources).isEmpty();
  }

  /** Returns the properties at and below a name, except those that another source overrides. */
  Stream<ConfigurationProperty> propertiesOf(ConfigurationPropertyName name) {
    Stream<ConfigurationPropertyName> descendants =
        sources.stream()
            .flatMap(
                source ->
                    source instanceof IterableConfigurationPropertySource names
                        ? names.stream().filter(name::isAncestorOf)
                        : Stream.empty());
    return Stream.concat(Stream.of(name), descendants).flatMap(it -> find(it).stream());
  }

  /** Returns whether the property is a secret, or has a placeholder that leads to one. */
  boolean isSecret(ConfigurationProperty property) {
    List<Value> parts = new ArrayList<>(List.of(Value.of(property)));
    try {
      HiddenValues.PLACEHOLDERS.replacePlaceholders(
          String.valueOf(property.getValue()),
          placeholder -> {
            Optional<Value> value = lookUp(placeholder);
            value.ifPresent(parts::add);
            return value.map(Value::text).orElse(null);
          });
    } catch (IllegalArgumentException circularReference) {
      // The binder stopped at the same placeholder, so it has seen no other parts.
    }
    return parts.stream().anyMatch(Value::isSecret);
  }

  /** As in Boot, {@code ${api-key}} also finds {@code apiKey}, but not the reverse. */
  private Optional<Value> lookUp(String placeholder) {
    if (ConfigurationPropertyName.isValid(placeholder)) {
      Optional<ConfigurationProperty> relaxed = find(ConfigurationPropertyName.of(placeholder));
      if (relaxed.isPresent()) {
        return relaxed.map(Value::of);
      }
    }
    for (PropertySource<?> source : propertySources) {
      Object value = source.getProperty(placeholder);
      if (value != null) {
        return Optional.of(new Value(placeholder, value.toString(), source));
      }
    }
    return Optional.empty();
  }

  private Optional<ConfigurationProperty> find(ConfigurationPropertyName name) {
    return sources.stream()
        .map(source -> source.getConfigurationProperty(name))
        .filter(Objects::nonNull)
        .findFirst();
  }

  /** A property's unresolved value, and its property source. */
  private record Value(String name, String text, Object source) {
    static Value of(ConfigurationProperty property) {
      ConfigurationPropertySource source = property.getSource();
      return new Value(
          property.getName().toString(),
          String.valueOf(property.getValue()),
          source == null ? null : source.getUnderlyingSource());
    }

    boolean isSecret() {
      return source instanceof ImportedSecret || HiddenValues.isCredential(name);
    }
  }
}
