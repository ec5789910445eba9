// The types of baokit/opentelemetry.

import type { MeterProvider, TracerProvider } from "@opentelemetry/api";
import type { Client } from "./index.js";

/** Any other option throws a `TypeError`. */
export interface InstrumentOptions {
  /** The default is the global provider, even if it is registered later. */
  tracerProvider?: TracerProvider | null | undefined;
  /** The default is the global provider. If it is registered later, the metrics start when the next operation or attempt ends. */
  meterProvider?: MeterProvider | null | undefined;
  /** Adds the span attributes `baokit.uri`, `url.path` and `url.full`, which name the secret. */
  includePaths?: boolean | null | undefined;
}

/**
 * Reports the client's traces and metrics to OpenTelemetry, and sends `traceparent` with its requests. OpenTelemetry's
 * HTTP instrumentations then skip these requests.
 *
 * It sets the client's only observer, so it throws `INVALID_VALUE` if there is one already.
 */
export function instrument(client: Client, options?: InstrumentOptions): void;
