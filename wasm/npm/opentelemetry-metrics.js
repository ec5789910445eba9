// The metrics of baokit/opentelemetry.

import { metrics } from "@opentelemetry/api";
import { VERSION } from "./version.js";

/** @import { BatchObservableResult, MeterProvider } from "@opentelemetry/api" */
/** @import { Client } from "./index.js" */
/** @import { Outcome, Span } from "./observer-types.js" */

/** The histogram's boundaries, in seconds. */
const BUCKETS = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30];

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
    const advice = { explicitBucketBoundaries: BUCKETS };
    this.duration = meter.createHistogram("baokit.operation.duration", { unit: "s", description: "The duration of operations", advice });
    this.errors = meter.createCounter("baokit.operation.errors", { unit: "{error}", description: "Failed operations" });
    this.attempts = meter.createCounter("baokit.attempts", { unit: "{attempt}", description: "HTTP requests, including retries and logins" });
    this.failovers = meter.createCounter("baokit.failovers", { unit: "{failover}", description: "Requests served after a node failed" });
    this.cacheHits = meter.createCounter("baokit.cache.hits", { unit: "{hit}", description: "Reads served by the cache" });
    this.staleHits = meter.createCounter("baokit.cache.stale_hits", { unit: "{hit}", description: "Cache hits on an expired entry" });
    this.fallbackReads = meter.createCounter("baokit.fallback.reads", { unit: "{read}", description: "Reads served without the leader" });
    this.tokenTtl = meter.createObservableGauge("baokit.token.ttl", { unit: "s", description: "The time left on the token" });
    this.credentialTtl = meter.createObservableGauge("baokit.credential.ttl", { unit: "s", description: "The time left on kept credentials" });
    meter.addBatchObservableCallback(this.#observeTtls.bind(this), [this.tokenTtl, this.credentialTtl]);
    // Without a first point, an alert would miss the first increase.
    for (const counter of [this.failovers, this.staleHits, this.fallbackReads]) counter.add(0);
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
    const { "baokit.failovers": failovers, "baokit.cache.hits": hits } = attributes;
    const { "baokit.cache.stale_hits": staleHits, "baokit.fallback.reads": fallbackReads } = attributes;
    if (failovers) this.failovers.add(Number(failovers));
    if (hits) this.cacheHits.add(Number(hits));
    if (staleHits) this.staleHits.add(Number(staleHits));
    if (fallbackReads) this.fallbackReads.add(Number(fallbackReads));
    if (span.kind === "attempt") return this.attempts.add(1);
    const labels = { "baokit.operation": span.attributes["baokit.operation"], ...(error && { "error.type": error }) };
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
