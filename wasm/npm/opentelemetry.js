// Reports a client's spans to OpenTelemetry. It uses only the API package, and no WebAssembly module.

import { ROOT_CONTEXT, SpanKind, SpanStatusCode, context, createContextKey, isSpanContextValid, trace } from "@opentelemetry/api";
import { AROUND_REQUEST } from "./host.js";
import { ClientMetrics } from "./opentelemetry-metrics.js";
import { checkOptions } from "./options.js";
import { object, wrong } from "./shapes.js";
import { VERSION } from "./version.js";

/** @import { Context, Span as ApiSpan, Tracer } from "@opentelemetry/api" */
/** @import { Client } from "./index.js" */
/** @import { Outcome, Span } from "./observer-types.js" */

/** The key that `suppressTracing` of @opentelemetry/core sets. The API doesn't export it. */
const SUPPRESS_TRACING = createContextKey("OpenTelemetry SDK Context Key SUPPRESS_TRACING");

/**
 * Sends a request without the HTTP instrumentations, which would add a second `traceparent`, and a span with the secret's path.
 * @template T @param {() => T} send
 */
const withoutTracing = (send) => context.with(context.active().setValue(SUPPRESS_TRACING, true), send);

/** @param {Client} client @param {unknown} [options] */
export function instrument(client, options) {
  if (typeof client?.observe !== "function") wrong("client", "a Client", undefined, client);
  checkOptions("instrument", options);
  const { tracerProvider, meterProvider, includePaths } = object(options ?? {}, "options");
  if (tracerProvider && !tracerProvider.getTracer) wrong("tracerProvider", "a TracerProvider", undefined, tracerProvider);
  if (meterProvider && !meterProvider.getMeter) wrong("meterProvider", "a MeterProvider", undefined, meterProvider);
  const metrics = new ClientMetrics(client, meterProvider);
  // The API's ES module and its CommonJS copy each have a placeholder tracer, which ignores a provider that the other registers
  // later. So the global tracer is looked up for each span.
  const tracer = tracerProvider?.getTracer("baokit", VERSION);
  client.observe(new Adapter(() => tracer ?? trace.getTracer("baokit", VERSION), metrics, includePaths));
  metrics.connect();
}

/** The observer. The module holds it, so a strong reference to the client would keep that alive forever. */
class Adapter {
  #tracer;
  #metrics;
  /** The context of each open span's children. @type {Map<number | null, Context>} */
  #contexts = new Map();
  [AROUND_REQUEST] = withoutTracing;

  /** @param {() => Tracer} tracer @param {ClientMetrics} metrics @param {boolean | undefined} includePaths */
  constructor(tracer, metrics, includePaths) {
    this.#tracer = tracer;
    this.#metrics = metrics;
    this.includePaths = includePaths;
  }

  /** @param {Span} span */
  onStart({ id, parent, name, kind, isBackground, attributes }) {
    // A background task inherits the async context of the call that started it.
    const outer = this.#contexts.get(parent) ?? (isBackground ? ROOT_CONTEXT : context.active());
    const isAttempt = kind === "attempt";
    const started = this.#tracer().startSpan(name, { kind: isAttempt ? SpanKind.CLIENT : SpanKind.INTERNAL, attributes }, outer);
    this.#contexts.set(id, trace.setSpan(outer, started));
    return isAttempt ? traceparent(started) : undefined;
  }

  /** @param {Span} span @param {Outcome} outcome */
  onEnd(span, outcome) {
    const started = trace.getSpan(this.#contexts.get(span.id) ?? ROOT_CONTEXT);
    this.#contexts.delete(span.id);
    this.#metrics.record(span, outcome);
    started?.setAttributes(outcome.attributes);
    if (outcome.error) started?.setStatus({ code: SpanStatusCode.ERROR });
    started?.end();
  }
}

/** Formats the W3C header, whichever propagator is configured. @param {ApiSpan} span */
function traceparent(span) {
  const ids = span.spanContext();
  if (!isSpanContextValid(ids)) return undefined;
  return `00-${ids.traceId}-${ids.spanId}-${ids.traceFlags.toString(16).padStart(2, "0")}`;
}
