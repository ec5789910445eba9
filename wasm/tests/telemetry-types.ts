// Uses the types of the observer and of baokit/opentelemetry, for `tsc --strict`.

import { MeterProvider } from "@opentelemetry/sdk-metrics";
import { TracerProvider } from "@opentelemetry/sdk-trace";
import type { Client, Observer, OperationStats, Stats } from "baokit";
import { instrument } from "baokit/opentelemetry";

export function example(client: Client): number {
  instrument(client);
  instrument(client, { tracerProvider: new TracerProvider(), meterProvider: new MeterProvider(), includePaths: true });
  // @ts-expect-error: there is no such option.
  instrument(client, { tracer: null });

  const observers: Observer[] = [
    { onStart: ({ kind }) => (kind === "attempt" ? "00-…" : undefined), includePaths: true },
    { onStart() {}, async onEnd({ name }, { duration, error }) { console.log(name, duration.toFixed(3), error?.length); } },
    // @ts-expect-error: a traceparent is a string.
    { onStart: () => 7 },
  ];
  for (const observer of observers) client.observe(observer);

  const { operations, tokenTtl, credentialTtls }: Stats = client.stats();
  return operations.filter(({ code }: OperationStats) => code !== null).length + (tokenTtl ?? credentialTtls.database ?? 0);
}
