// Types that the other declarations share. The package doesn't export them.

/** Like `Partial`, but accepts `undefined` with `exactOptionalPropertyTypes` too. */
export type Optional<T> = { [Key in keyof T]?: T[Key] | undefined };

/** One result per input. For an array literal, each position is known to exist, even with `noUncheckedIndexedAccess`. */
export type ResultsFor<Inputs, Result> = Result[] & { [Index in keyof Inputs & `${number}`]: Result };

/** An instance of a global class. It is `Otherwise` if the project has neither the DOM library nor a runtime's types for that class. */
// biome-ignore lint/suspicious/noExplicitAny: it must match the project's own declaration in both directions.
type Global<Name extends string, Otherwise = any> = typeof globalThis extends Record<Name, { prototype: infer T }> ? T : Otherwise;

export type AbortSignal = Global<"AbortSignal", { readonly aborted: boolean }>;
export type CryptoKey = Global<"CryptoKey", { readonly type: string; readonly extractable: boolean }>;
export type Headers = Global<"Headers">;
export type Request = Global<"Request">;
export type Response = Global<"Response">;
export type URL = Global<"URL", { readonly href: string }>;
export type RequestInit = typeof globalThis extends { Request: new (input: never, init?: infer Init) => unknown } ? Init : object;
/** A `WebAssembly.Module`, which has no members. */
export type WebAssemblyModule = object;
