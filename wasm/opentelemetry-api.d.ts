// The names that baokit/opentelemetry imports, declared here so that the linter needs no installed peer dependency.
// tests/telemetry-types.ts checks the public types against the real package.

declare module "@opentelemetry/api" {
  // biome-ignore lint/suspicious/noExplicitAny: the real types aren't available here.
  type Untyped = any;

  export type BatchObservableResult = Untyped;
  export type Context = Untyped;
  export type MeterProvider = Untyped;
  export type Span = Untyped;
  export type Tracer = Untyped;
  export type TracerProvider = Untyped;
  export const ROOT_CONTEXT: Untyped, SpanKind: Untyped, SpanStatusCode: Untyped;
  export const context: Untyped, metrics: Untyped, trace: Untyped;
  export const createContextKey: Untyped, isSpanContextValid: Untyped;
}
