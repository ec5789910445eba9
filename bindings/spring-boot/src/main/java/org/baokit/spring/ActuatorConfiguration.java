package org.baokit.spring;

import org.baokit.BlockingClient;
import org.springframework.boot.actuate.endpoint.SanitizingFunction;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.health.autoconfigure.contributor.ConditionalOnEnabledHealthIndicator;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.annotation.Bean;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;
import org.springframework.core.env.ConfigurableEnvironment;

/** Actuator's beans. */
final class ActuatorConfiguration {
  private ActuatorConfiguration() {}

  @ConditionalOnClass(SanitizingFunction.class)
  static final class Sanitizer {
    /** Masks imported values, the client's credentials, and properties that include either. */
    @Bean
    @Order(Ordered.HIGHEST_PRECEDENCE)
    SanitizingFunction baokitSanitizingFunction(ConfigurableEnvironment environment) {
      HiddenValues hidden = new HiddenValues(environment.getPropertySources());
      return data ->
          data.getPropertySource() instanceof ImportedSecret
                  || HiddenValues.isHiddenSetting(data.getKey())
                  || hidden.areShownBy(String.valueOf(data.getValue()))
              ? data.withSanitizedValue()
              : data;
    }
  }

  @ConditionalOnClass(HealthIndicator.class)
  static final class Health {
    @Bean
    @ConditionalOnEnabledHealthIndicator("baokit")
    HealthIndicator baokitHealthIndicator(BlockingClient client) {
      return new HealthCheck(client);
    }
  }
}
