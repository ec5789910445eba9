package org.baokit.spring;

import org.baokit.BlockingClient;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBooleanProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.env.ConfigurableEnvironment;

/** Provides the {@link BlockingClient}, and integrates it with Actuator and OpenTelemetry. */
@AutoConfiguration
@ConditionalOnBooleanProperty(name = ClientSettings.ENABLED, matchIfMissing = true)
@Import({
  ActuatorConfiguration.Sanitizer.class,
  ActuatorConfiguration.Boot3Health.class,
  ActuatorConfiguration.Boot4Health.class,
  TelemetryConfiguration.Tracing.class,
  TelemetryConfiguration.Metrics.class
})
public final class BaokitAutoConfiguration {
  static final String CLIENT = "baokitClient";

  BaokitAutoConfiguration() {}

  /**
   * Returns the client that read the imports, if any. It is eager, so that the context closes it.
   */
  @Bean(CLIENT)
  @Lazy(false)
  @ConditionalOnMissingBean
  BlockingClient baokitClient(ConfigurableEnvironment environment) {
    if (!PendingImport.all(environment).isEmpty()) {
      throw new StartupException(
          "the baokit: imports weren't read",
          "start the context with SpringApplication or @SpringBootTest");
    }
    return ImportedSecret.importer(environment)
        .map(importer -> importer.client)
        .orElseGet(() -> ClientSettings.createClient(environment));
  }
}
