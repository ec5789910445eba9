package org.baokit.spring;

import java.util.Objects;
import java.util.stream.Stream;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.UnboundConfigurationPropertiesException;
import org.springframework.boot.context.properties.bind.validation.BindValidationException;
import org.springframework.boot.context.properties.source.ConfigurationProperty;
import org.springframework.boot.diagnostics.AbstractFailureAnalyzer;
import org.springframework.boot.diagnostics.FailureAnalysis;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.Environment;

/** Reports an imported value that can't be bound. Boot's own analysis would print the value. */
@Order(Ordered.HIGHEST_PRECEDENCE + 1)
final class ImportedValueFailureAnalyzer extends AbstractFailureAnalyzer<BindException> {
  private static final int MAX_CAUSES = 32;

  private final Environment environment;

  ImportedValueFailureAnalyzer(Environment environment) {
    this.environment = environment;
  }

  @Override
  protected FailureAnalysis analyze(Throwable root, BindException failure) {
    if (properties(failure).noneMatch(ImportedValueFailureAnalyzer::isImported)
        && !quotesImportedValue(failure)) {
      return null;
    }
    // Without the cause, which Boot logs at the debug level.
    return new FailureAnalysis(
        "baokit: could not bind "
            + failure.getName()
            + " to "
            + failure.getTarget().getType()
            + ". The reason is hidden, because it may quote an imported value",
        "check the type and the constraints of that property, and correct the secret",
        null);
  }

  /** Returns the properties whose values Boot's analyses may print. */
  private static Stream<ConfigurationProperty> properties(BindException failure) {
    Stream<ConfigurationProperty> others = Stream.empty();
    if (failure.getCause() instanceof UnboundConfigurationPropertiesException unbound) {
      others = unbound.getUnboundProperties().stream();
    } else if (failure.getCause() instanceof BindValidationException invalid) {
      others = invalid.getValidationErrors().getBoundProperties().stream();
    }
    return Stream.concat(Stream.ofNullable(failure.getProperty()), others);
  }

  private static boolean isImported(ConfigurationProperty property) {
    return property != null
        && property.getSource() != null
        && property.getSource().getUnderlyingSource() instanceof ImportedSecret;
  }

  private boolean quotesImportedValue(BindException failure) {
    return environment instanceof ConfigurableEnvironment sources
        && ImportedSecret.importer(sources).isPresent()
        && Stream.iterate(failure.getCause(), Objects::nonNull, Throwable::getCause)
            .limit(MAX_CAUSES)
            .map(Throwable::getMessage)
            .filter(Objects::nonNull)
            .anyMatch(new HiddenValues(sources)::areQuotedBy);
  }
}
