package org.baokit.spring;

import org.baokit.BlockingClient;
import org.springframework.boot.actuate.endpoint.SanitizingFunction;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.context.annotation.Bean;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;
import org.springframework.core.env.ConfigurableEnvironment;

/** Actuator's beans. The health types have different packages in Boot 3 and 4. */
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

  @ConditionalOnClass(
      name =
          "org.springframework.boot.actuate.autoconfigure.health.ConditionalOnEnabledHealthIndicator")
  static final class Boot3Health {
    @Bean
    @org.springframework.boot.actuate.autoconfigure.health.ConditionalOnEnabledHealthIndicator(
        "baokit")
    org.springframework.boot.actuate.health.HealthIndicator baokitHealthIndicator(
        BlockingClient client) {
      HealthCheck check = new HealthCheck(client);
      return () -> {
        HealthCheck.Result result = check.run();
        return org.springframework.boot.actuate.health.Health.status(result.status())
            .withDetails(result.details())
            .build();
      };
    }
  }

  @ConditionalOnClass(name = "org.springframework.boot.health.contributor.HealthIndicator")
  static final class Boot4Health {
    @Bean
    @org.springframework.boot.health.autoconfigure.contributor.ConditionalOnEnabledHealthIndicator(
        "baokit")
    org.springframework.boot.health.contributor.HealthIndicator baokitHealthIndicator(
        BlockingClient client) {
      HealthCheck check = new HealthCheck(client);
      return () -> {
        HealthCheck.Result result = check.run();
        return org.springframework.boot.health.contributor.Health.status(result.status())
            .withDetails(result.details())
            .build();
      };
    }
  }
}
