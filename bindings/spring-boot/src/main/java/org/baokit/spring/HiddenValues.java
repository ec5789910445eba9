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
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.util.PropertyPlaceholderHelper;

/** Recognises imported values and the client's credentials in text that would be displayed. */
final class HiddenValues {
  /** A shorter value, such as {@code 3} or {@code true}, occurs in other text by chance. */
  private static final int MIN_DISTINCTIVE_LENGTH = 8;

  /** The properties and variables that can hold a credential, in lower case without separators. */
  private static final Pattern CREDENTIAL =
      Pattern.compile(
          "(baokit|openbao|bao|vault)((id)?token|roleid|(wrapped)?secretid|password"
              + "|client(key|cert|certificate)(pem|bytes)?|(http)?proxy(addr)?)");

  private static final PropertyPlaceholderHelper PLACEHOLDERS =
      new PropertyPlaceholderHelper("${", "}", ":", '\\', true);

  private final ConfigurableEnvironment environment;
  private final Set<String> credentials = new HashSet<>();

  HiddenValues(ConfigurableEnvironment environment) {
    this.environment = environment;
    rawValues(HiddenValues::isCredential)
        .forEach(raw -> credentials.add(resolve(raw, new HashSet<>())));
  }

  static boolean isCredential(String name) {
    return CREDENTIAL.matcher(name.replaceAll("[._-]", "").toLowerCase(Locale.ROOT)).matches();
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

  /** Returns whether a message contains a hidden value. A short one counts only as a whole word. */
  boolean areQuotedBy(String message) {
    return areShownBy(message)
        || candidates(message)
            .map(value -> Pattern.compile("(?<![\\w.])" + Pattern.quote(value) + "(?!\\w)"))
            .anyMatch(word -> word.matcher(message).find());
  }

  private static boolean isDistinctive(String value) {
    return value.length() >= MIN_DISTINCTIVE_LENGTH;
  }

  /** Returns the hidden values, and the properties that include a short one of the text. */
  private Stream<String> candidates(String text) {
    Set<String> hidden = new HashSet<>(credentials);
    ImportedSecret.importer(environment).ifPresent(importer -> hidden.addAll(importer.values));
    hidden.removeIf(String::isBlank);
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
    return environment.getPropertySources().stream()
        .map(source -> source.getProperty(name))
        .filter(Objects::nonNull)
        .findFirst()
        .map(Object::toString)
        .orElse(null);
  }

  /** Includes the values that another source overrides. */
  private Stream<String> rawValues(Predicate<String> names) {
    return environment.getPropertySources().stream()
        .flatMap(
            source ->
                source instanceof EnumerablePropertySource<?> it
                    ? Stream.of(it.getPropertyNames()).filter(names).map(it::getProperty)
                    : Stream.empty())
        .filter(Objects::nonNull)
        .map(Object::toString);
  }
}
