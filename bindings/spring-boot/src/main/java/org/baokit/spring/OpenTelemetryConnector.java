package org.baokit.spring;

import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.metrics.MeterProvider;
import java.util.List;
import org.apache.commons.logging.LogFactory;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.baokit.opentelemetry.BaokitTelemetry;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;

/**
 * Instruments the clients if there is an {@link OpenTelemetry} bean. It waits until all beans
 * exist, because an exporter may need a secret.
 */
final class OpenTelemetryConnector implements SmartInitializingSingleton {
  private final List<BlockingClient> clients;
  private final ObjectProvider<OpenTelemetry> provider;
  private final boolean includePaths;

  OpenTelemetryConnector(
      List<BlockingClient> clients, ObjectProvider<OpenTelemetry> provider, boolean includePaths) {
    this.clients = clients;
    this.provider = provider;
    this.includePaths = includePaths;
  }

  @Override
  public void afterSingletonsInstantiated() {
    provider.ifUnique(openTelemetry -> clients.forEach(it -> instrument(it, openTelemetry)));
  }

  /** Returns whether the bean has a metric reader. Boot's has none, because it uses Micrometer. */
  boolean exportsMetrics() {
    OpenTelemetry openTelemetry = provider.getIfUnique();
    return openTelemetry != null
        && openTelemetry.getMeter("baokit") != MeterProvider.noop().get("baokit");
  }

  private void instrument(BlockingClient client, OpenTelemetry openTelemetry) {
    try {
      BaokitTelemetry.instrument(client, openTelemetry, includePaths);
    } catch (BaokitException error) {
      // Not fatal: the application, or another context that shares the client, has instrumented it.
      LogFactory.getLog("baokit")
          .warn(
              "the starter didn't connect the client to OpenTelemetry, because it already has an"
                  + " observer; remove that observer, or set "
                  + ClientSettings.TELEMETRY
                  + "=false");
    }
  }
}
