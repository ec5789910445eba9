package org.baokit.spring;

import org.baokit.BlockingClient;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBooleanProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.SearchStrategy;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.env.ConfigurableEnvironment;

/** Provides the {@link BlockingClient}, and integrates it with Actuator and OpenTelemetry. */
@AutoConfiguration
@ConditionalOnBooleanProperty(name = ClientSettings.ENABLED, matchIfMissing = true)
@Import({
  ActuatorConfiguration.Sanitizer.class,
  ActuatorConfiguration.Health.class,
  TelemetryConfiguration.Tracing.class,
  TelemetryConfiguration.Metrics.class
})
public final class BaokitAutoConfiguration {
  static final String CLIENT = "baokitClient";

  BaokitAutoConfiguration() {}

  @Bean(ContextSettings.BEAN)
  @Lazy(false)
  ContextSettings baokitContextSettings(ConfigurableEnvironment environment) {
    return new ContextSettings(environment);
  }

  /**
   * Returns the client that read the imports, if any. It is eager, so that the context closes it.
   */
  @Bean(CLIENT)
  @Lazy(false)
  @ConditionalOnMissingBean(search = SearchStrategy.CURRENT)
  @Conditional(ChildContext.NeedsClient.class)
  BlockingClient baokitClient(
      ConfigurableListableBeanFactory beans, ConfigurableEnvironment environment) {
    if (!PendingImport.all(environment).isEmpty()) {
      throw new StartupException(
          "the baokit: imports weren't read",
          "start the context with SpringApplication or @SpringBootTest");
    }
    return ChildContext.client(beans, environment)
        .or(() -> ImportedSecret.importer(environment).map(importer -> importer.client))
        .orElseGet(() -> ClientSettings.createClient(environment));
  }
}
