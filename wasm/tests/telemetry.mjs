// OpenTelemetry's SDK with in-memory exporters, for the tests of baokit/opentelemetry.

import { context } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { AggregationTemporality, MeterProvider, MetricReader } from "@opentelemetry/sdk-metrics";
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";

context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());

class Reader extends MetricReader {
  async onForceFlush() {}
  async onShutdown() {}
}

/** Creates providers. `started` has their spans in the order of their start. */
export function sdk({ sampler } = {}) {
  const [started, exporter] = [[], new InMemorySpanExporter()];
  const order = { onStart: (span) => started.push(span), onEnd() {} };
  const tracerProvider = new TracerProvider({ sampler, spanProcessors: [order, new SimpleSpanProcessor({ exporter })] });
  // A cumulative reader would repeat the last value of a gauge that is no longer observed.
  const reader = new Reader({ aggregationTemporalitySelector: () => AggregationTemporality.DELTA });
  const meterProvider = new MeterProvider({ readers: [reader] });
  return {
    providers: { tracerProvider, meterProvider },
    started,
    finished: () => exporter.getFinishedSpans(),
    childrenOf: (parent) => started.filter((span) => span.parentSpanContext?.spanId === parent?.spanContext().spanId),
    inSpan: (name, work) => tracerProvider.getTracer("test").startActiveSpan(name, (span) => work().finally(() => span.end())),
    /** Returns the metrics since the last call, by name. */
    async metrics() {
      const { resourceMetrics, errors } = await reader.collect();
      if (errors.length > 0) throw errors[0];
      const all = resourceMetrics.scopeMetrics.flatMap(({ scope, metrics }) => metrics.map((metric) => ({ scope, ...metric })));
      return Object.fromEntries(all.map((metric) => [metric.descriptor.name, metric]));
    },
  };
}
