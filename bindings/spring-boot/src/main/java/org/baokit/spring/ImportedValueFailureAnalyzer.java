package org.baokit.spring;

import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.diagnostics.AbstractFailureAnalyzer;
import org.springframework.boot.diagnostics.FailureAnalysis;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.Environment;

/**
 * Reports an imported value that a direct call of {@code Binder} can't bind. Such a call has no
 * {@link BindFailureHandler}, and Boot's own analysis would print the value.
 */
@Order(Ordered.HIGHEST_PRECEDENCE + 1)
final class ImportedValueFailureAnalyzer extends AbstractFailureAnalyzer<BindException> {
  private final Environment environment;

  ImportedValueFailureAnalyzer(Environment environment) {
    this.environment = environment;
  }

  @Override
  protected FailureAnalysis analyze(Throwable root, BindException error) {
    if (error.getCause() == null || !(environment instanceof ConfigurableEnvironment it)) {
      return null;
    }
    var failure =
        new BindFailure(error.getName(), error.getTarget(), error.getProperty(), error.getCause());
    return failure.mayShowSecret(ConfigurationPropertySources.from(it.getPropertySources()))
        ? failure.withoutValues().analysis()
        : null;
  }
}
