// The metrics of baokit/opentelemetry.

import { metrics } from "@opentelemetry/api";
import * as table from "./metric-table.js";
import { VERSION } from "./version.js";

/** @import { BatchObservableResult, MeterProvider } from "@opentelemetry/api" */
/** @import { Client } from "./index.js" */
/** @import { Outcome, Span } from "./observer-types.js" */
/** @typedef {{ name: string, unit: string, description: string }} Metric */

/** @type {WeakMap<MeterProvider, Instruments>} */
const instrumentsByProvider = new WeakMap();

/** Connects one client to the instruments of its provider. */
export class ClientMetrics {
  #client;
  #provider;
  /** @type {Instruments | undefined} */
  #instruments;

  /** @param {Client} client @param {MeterProvider | null | undefined} provider */
  constructor(client, provider) {
    // Workers without `enable_weak_ref` have no `WeakRef`, and so get no gauges.
    this.#client = globalThis.WeakRef && new WeakRef(client);
    this.#provider = provider;
  }

  /** Returns the instruments. The API has no proxy for a global provider that is registered later, so look it up each time. */
  connect() {
    const provider = this.#provider ?? metrics.getMeterProvider();
    const instruments = instrumentsByProvider.get(provider) ?? new Instruments(provider);
    if (instruments !== this.#instruments) {
      instrumentsByProvider.set(provider, instruments);
      this.#instruments = instruments;
      if (this.#client) instruments.watch(this.#client);
    }
    return instruments;
  }

  /** @param {Span} span @param {Outcome} outcome */
  record(span, outcome) {
    this.connect().record(span, outcome);
  }
}

/** The instruments that all clients of one provider share. */
class Instruments {
  /** @type {Set<WeakRef<Client>>} */
  #clients = new Set();
  /** @type {FinalizationRegistry<WeakRef<Client>> | undefined} */
  #collected;

  /** @param {MeterProvider} provider */
  constructor(provider) {
    const meter = provider.getMeter("baokit", VERSION);
    const { name, unit, description } = table.OPERATION_DURATION;
    this.duration = meter.createHistogram(name, { unit, description, advice: { explicitBucketBoundaries: table.BUCKETS } });
    const counter = (/** @type {Metric} */ { name, unit, description }) => meter.createCounter(name, { unit, description });
    const gauge = (/** @type {Metric} */ { name, unit, description }) => meter.createObservableGauge(name, { unit, description });
    this.errors = counter(table.OPERATION_ERRORS);
    this.attempts = counter(table.ATTEMPTS);
    const alerted = [table.FAILOVERS, table.CACHE_STALE_HITS, table.FALLBACK_READS];
    /** The counters that add up the span attribute with their name. */
    this.sums = new Map([table.CACHE_HITS, ...alerted].map((metric) => [metric.name, counter(metric)]));
    this.tokenTtl = gauge(table.TOKEN_TTL);
    this.credentialTtl = gauge(table.CREDENTIAL_TTL);
    meter.addBatchObservableCallback(this.#observeTtls.bind(this), [this.tokenTtl, this.credentialTtl]);
    // Without a first point, an alert would miss the first increase.
    for (const metric of alerted) this.sums.get(metric.name)?.add(0);
  }

  /** Includes a client in the gauges until it is collected. @param {WeakRef<Client>} reference */
  watch(reference) {
    const client = reference.deref();
    if (!client) return;
    this.#clients.add(reference);
    this.#collected ??= new FinalizationRegistry((stale) => this.#clients.delete(stale));
    this.#collected.register(client, reference);
  }

  /** @param {Span} span @param {Outcome} outcome */
  record(span, { duration, error, attributes }) {
    for (const [name, value] of Object.entries(attributes)) this.sums.get(name)?.add(Number(value));
    if (span.kind === "attempt") return this.attempts.add(1);
    const all = Object.entries({ ...span.attributes, ...attributes });
    const labels = Object.fromEntries(all.filter(([name]) => table.OPERATION_DURATION.attributes.includes(name)));
    this.duration.record(duration, labels);
    if (error) this.errors.add(1, labels);
  }

  /** Reports the minimum over all clients. @param {BatchObservableResult} result */
  #observeTtls(result) {
    let token = Number.POSITIVE_INFINITY;
    /** @type {Map<string, number>} */
    const engines = new Map();
    for (const reference of this.#clients) {
      const stats = reference.deref()?.stats();
      token = Math.min(token, stats?.tokenTtl ?? token);
      for (const [engine, ttl] of Object.entries(stats?.credentialTtls ?? {})) engines.set(engine, Math.min(ttl, engines.get(engine) ?? ttl));
    }
    if (Number.isFinite(token)) result.observe(this.tokenTtl, token);
    for (const [engine, ttl] of engines) result.observe(this.credentialTtl, ttl, { "baokit.engine": engine });
  }
}
