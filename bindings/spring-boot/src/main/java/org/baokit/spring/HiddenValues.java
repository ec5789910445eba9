package org.baokit.spring;

import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.Set;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.core.env.PropertySource;
import org.springframework.util.PropertyPlaceholderHelper;

/** Recognises imported values and the client's credentials in text that would be displayed. */
final class HiddenValues {
  /** A shorter value, such as {@code 3} or {@code true}, occurs in other text by chance. */
  private static final int MIN_DISTINCTIVE_LENGTH = 8;

  /** The start of a setting's property or variable, in lower case without separators. */
  private static final String PREFIX = "(baokit|openbao|hashicorp|bao|vault)";

  /**
   * The settings that can hold a secret. CredentialSettingsTest compares them with core's table.
   */
  private static final Pattern CREDENTIAL =
      Pattern.compile(
          PREFIX
              + "((id)?token|roleid|(wrapped)?secretid|password|headers"
              + "|client(key|cert|certificate)(pem|bytes)?|(http)?proxy(addr)?)");

  /**
   * The other parts of a login. They are hidden, because a secret may be there by mistake. Other
   * properties that contain the same name or path stay visible.
   */
  private static final Pattern LOGIN_DETAIL =
      Pattern.compile(
          PREFIX + "((token|(wrapped)?secretid|password)file|tokenpath|username|identity)");

  private static final Pattern HEADERS = Pattern.compile(PREFIX + "headers");

  /** A string value in a JSON object, such as {@code b} in <code>{"a": "b"}</code>. */
  private static final Pattern JSON_VALUE =
      Pattern.compile("\"\\s*:\\s*\"((?:[^\"\\\\]++|\\\\.)*+)\"");

  static final PropertyPlaceholderHelper PLACEHOLDERS =
      new PropertyPlaceholderHelper("${", "}", ":", '\\', true);

  private final Iterable<PropertySource<?>> sources;
  private final Set<String> credentials = new HashSet<>();

  HiddenValues(Iterable<PropertySource<?>> sources) {
    this.sources = sources;
    rawValues(HiddenValues::isCredential)
        .forEach(raw -> credentials.add(resolve(raw, new HashSet<>())));
    rawValues(name -> matches(HEADERS, name)).forEach(this::addHeaderValues);
  }

  /** Returns whether a property or variable is one of the client's secrets. */
  static boolean isCredential(String name) {
    return matches(CREDENTIAL, name);
  }

  /** Returns whether a property or variable is hidden, whatever its value. */
  static boolean isHiddenSetting(String name) {
    return isCredential(name) || matches(LOGIN_DETAIL, name);
  }

  private static boolean matches(Pattern names, String name) {
    return names.matcher(name.replaceAll("[._-]", "").toLowerCase(Locale.ROOT)).matches();
  }

  /** The variable that supplies a header's value doesn't contain the whole setting. */
  private void addHeaderValues(String raw) {
    Set<String> parts = new HashSet<>();
    JSON_VALUE.matcher(resolve(raw, parts)).results().forEach(it -> credentials.add(it.group(1)));
    parts.stream().filter(Objects::nonNull).forEach(credentials::add);
  }

  /** Returns whether a property's value is a hidden one, or is derived from one. */
  boolean areShownBy(String text) {
    return candidates(text)
        .anyMatch(
            value ->
                isDistinctive(value) && text.contains(value)
                    || value.equals(text)
                    || Arrays.stream(value.split(",")).map(String::trim).anyMatch(text::equals));
  }

  /** Returns whether a message contains a hidden value that is too long to be there by chance. */
  boolean areQuotedBy(String message) {
    return values().stream().filter(HiddenValues::isDistinctive).anyMatch(message::contains);
  }

  private static boolean isDistinctive(String value) {
    return value.length() >= MIN_DISTINCTIVE_LENGTH;
  }

  private Set<String> values() {
    Set<String> hidden = new HashSet<>(credentials);
    ImportedSecret.importers(sources).forEach(importer -> hidden.addAll(importer.values));
    hidden.removeIf(String::isBlank);
    return hidden;
  }

  /** Returns the hidden values, and the properties that include a short one of the text. */
  private Stream<String> candidates(String text) {
    Set<String> hidden = values();
    List<String> suspects =
        hidden.stream().filter(value -> !isDistinctive(value) && text.contains(value)).toList();
    return suspects.isEmpty()
        ? hidden.stream()
        : Stream.concat(hidden.stream(), including(suspects));
  }

  /** Returns the resolved properties whose placeholders refer to one of the values. */
  private Stream<String> including(List<String> values) {
    return rawValues(name -> true)
        .filter(raw -> raw.contains("${"))
        .flatMap(
            raw -> {
              Set<String> parts = new HashSet<>();
              String resolved = resolve(raw, parts);
              return values.stream().anyMatch(parts::contains)
                  ? Stream.of(resolved)
                  : Stream.empty();
            });
  }

  /** Resolves the placeholders, and adds each value that they refer to, at any depth, to parts. */
  private String resolve(String raw, Set<String> parts) {
    try {
      return PLACEHOLDERS.replacePlaceholders(
          raw,
          name -> {
            String value = rawValue(name);
            parts.add(value);
            return value;
          });
    } catch (IllegalArgumentException circularReference) {
      return raw;
    }
  }

  private String rawValue(String name) {
    return StreamSupport.stream(sources.spliterator(), false)
        .map(source -> source.getProperty(name))
        .filter(Objects::nonNull)
        .findFirst()
        .map(Object::toString)
        .orElse(null);
  }

  /** Includes the values that another source overrides. */
  private Stream<String> rawValues(Predicate<String> names) {
    return StreamSupport.stream(sources.spliterator(), false)
        .flatMap(
            source ->
                source instanceof EnumerablePropertySource<?> it
                    ? Stream.of(it.getPropertyNames()).filter(names).map(it::getProperty)
                    : Stream.empty())
        .filter(Objects::nonNull)
        .map(Object::toString);
  }
}
