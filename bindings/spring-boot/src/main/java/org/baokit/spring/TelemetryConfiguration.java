package org.baokit.spring;

import io.micrometer.core.instrument.binder.MeterBinder;
import io.opentelemetry.api.OpenTelemetry;
import java.util.List;
import org.baokit.BlockingClient;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBooleanProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.Environment;

/** The beans for traces and metrics. The metrics go to OpenTelemetry or Micrometer, never both. */
final class TelemetryConfiguration {
  private TelemetryConfiguration() {}

  @ConditionalOnClass(OpenTelemetry.class)
  @ConditionalOnBooleanProperty(name = ClientSettings.TELEMETRY, matchIfMissing = true)
  static final class Tracing {
    @Bean
    OpenTelemetryConnector baokitOpenTelemetryConnector(
        ListableBeanFactory beans,
        ObjectProvider<OpenTelemetry> openTelemetry,
        Environment environment) {
      boolean includePaths =
          environment.getProperty(ClientSettings.INCLUDE_PATHS, Boolean.class, false);
      return new OpenTelemetryConnector(clients(beans), openTelemetry, includePaths);
    }
  }

  @ConditionalOnClass(MeterBinder.class)
  @ConditionalOnBooleanProperty(name = ClientSettings.TELEMETRY, matchIfMissing = true)
  static final class Metrics {
    @Bean
    StatsBinder baokitStatsBinder(
        ListableBeanFactory beans, ObjectProvider<OpenTelemetryConnector> connector) {
      return new StatsBinder(
          clients(beans), () -> connector.stream().noneMatch(it -> it.exportsMetrics()));
    }
  }

  /** Returns the singleton clients, except for the mocks of a test, which have no counters. */
  private static List<BlockingClient> clients(ListableBeanFactory beans) {
    return beans.getBeansOfType(BlockingClient.class, false, true).values().stream()
        .filter(client -> client.stats() != null)
        .toList();
  }
}
