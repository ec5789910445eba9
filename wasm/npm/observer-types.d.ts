// The types of `client.observe`.

/** Attributes, named by OpenTelemetry's conventions. Numbers are integers. */
export type Attributes = Readonly<Record<string, string | number>>;

/** An operation, or an attempt to send one of its requests. `onStart` and `onEnd` get the same object. */
export interface Span {
  /** Identifies the span. */
  readonly id: number;
  /** The ID of the enclosing operation. If it is null, the parent is the application's current span, unless `isBackground` is set. */
  readonly parent: number | null;
  /** `baokit.` and the operation's name, or an attempt's HTTP method. */
  readonly name: string;
  /** What the span covers. */
  readonly kind: "operation" | "attempt";
  /** Whether a background task started the operation. It then begins a new trace. */
  readonly isBackground: boolean;
  /** The attributes that are known at the start. */
  readonly attributes: Attributes;
}

/** How a span ended. */
export interface Outcome {
  /** The seconds since the span started. */
  readonly duration: number;
  /** If the span failed: an operation's error code, or an attempt's status or kind of failure. Null if cancelled. */
  readonly error: string | null;
  /** The attributes that are known at the end. */
  readonly attributes: Attributes;
}

/**
 * Receives the start and the end of a client's operations and attempts. It needs at least one of the methods.
 *
 * They run synchronously, in the caller's async context, and must not block. A returned promise isn't awaited. An
 * exception or rejection doesn't affect the call, and only the first is logged.
 */
export interface Observer {
  /** For an attempt, a valid W3C `traceparent` that it returns is sent with the request. */
  onStart?(span: Span): string | null | void | Promise<void>;
  /** Called once for each started span, also if it is cancelled. A span ends before its parent does. */
  onEnd?(span: Span, outcome: Outcome): void;
  /** Adds the attributes `baokit.uri`, `url.path` and `url.full`, which name the secret. It is read once. */
  readonly includePaths?: boolean | null | undefined;
}
