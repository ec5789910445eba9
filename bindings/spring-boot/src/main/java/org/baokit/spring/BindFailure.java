package org.baokit.spring;

import java.util.List;
import java.util.Objects;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.UnboundConfigurationPropertiesException;
import org.springframework.boot.context.properties.bind.validation.BindValidationException;
import org.springframework.boot.context.properties.source.ConfigurationProperty;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySource;
import org.springframework.validation.FieldError;
import org.springframework.validation.ObjectError;

/**
 * A failure to bind a property or an object. It decides whether Boot's report could show a secret,
 * and describes the failure without values.
 *
 * @param lastProperty the property that was bound last, which Boot prints, or null
 */
record BindFailure(
    ConfigurationPropertyName name,
    Bindable<?> target,
    ConfigurationProperty lastProperty,
    Throwable cause) {
  private static final int MAX_CAUSES = 32;

  /**
   * Returns whether the target has a secret property, or the failure quotes a secret. A search of
   * the messages wouldn't suffice: a converter may quote only a part, or change the case.
   */
  boolean mayShowSecret(Iterable<ConfigurationPropertySource> sources) {
    PropertyOrigins origins = new PropertyOrigins(sources);
    if (!origins.hasImports()) {
      return false;
    }
    List<ConfigurationProperty> properties =
        Stream.concat(reportedProperties(), origins.propertiesOf(name)).toList();
    if (properties.stream().anyMatch(origins::isSecret)) {
      return true;
    }
    // Other code may have copied a secret into a property, or into the object.
    Stream<String> values = properties.stream().map(it -> String.valueOf(it.getValue()));
    Stream<String> messages = causes().map(Throwable::getMessage).filter(Objects::nonNull);
    return Stream.concat(values, messages)
        .anyMatch(new HiddenValues(origins.propertySources())::areQuotedBy);
  }

  /** Returns an exception with the same stack trace, but without values or causes. */
  StartupException withoutValues() {
    StartupException hidden =
        new StartupException(
            "could not bind %s to %s: %s. Values are hidden, because one may be a secret"
                .formatted(name, target.getType(), reason()),
            "correct the property where it is set, or change its type or constraints");
    hidden.setStackTrace(rootCause().getStackTrace());
    return hidden;
  }

  /** Returns the properties whose values Boot's analyses may print. */
  private Stream<ConfigurationProperty> reportedProperties() {
    Stream<ConfigurationProperty> others = Stream.empty();
    if (cause instanceof UnboundConfigurationPropertiesException unbound) {
      others = unbound.getUnboundProperties().stream();
    } else if (cause instanceof BindValidationException invalid) {
      others = invalid.getValidationErrors().getBoundProperties().stream();
    }
    return Stream.concat(Stream.ofNullable(lastProperty), others);
  }

  private String reason() {
    if (cause instanceof BindValidationException invalid) {
      var errors = invalid.getValidationErrors();
      return join(errors.getAllErrors().stream().map(it -> violation(errors.getName(), it)));
    }
    if (cause instanceof UnboundConfigurationPropertiesException unbound) {
      return join(unbound.getUnboundProperties().stream().map(it -> it.getName() + " is unknown"));
    }
    return rootCause().getClass().getSimpleName();
  }

  /** Omits the constraint's message, which can include the value. */
  private static String violation(ConfigurationPropertyName object, ObjectError error) {
    String subject = object.toString();
    if (error instanceof FieldError field) {
      subject = object.isEmpty() ? field.getField() : subject + "." + field.getField();
    }
    return subject + " violates " + error.getCode();
  }

  private static String join(Stream<String> reasons) {
    return reasons.sorted().collect(Collectors.joining(", "));
  }

  private Throwable rootCause() {
    return causes().reduce(cause, (outer, inner) -> inner);
  }

  private Stream<Throwable> causes() {
    return Stream.iterate(cause, Objects::nonNull, Throwable::getCause).limit(MAX_CAUSES);
  }
}
