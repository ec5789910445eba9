/// <reference lib="esnext.disposable" />
// The types of kept credentials, certificates, transit keys and applied rotations.

import type { BaokitError, CallOptions, Secret, SecretValue } from "./index.js";
import type { KeptValue } from "./results.js";
import type { Transit as TransitOperations } from "./wasm/baokit.js";

/** The result for one item of a batch, in the form that `Promise.allSettled` uses. */
export type Settled<T> =
  | {
      /** The item succeeded. */
      status: "fulfilled";
      /** The item's result. */
      value: T;
    }
  | {
      /** The item failed. */
      status: "rejected";
      /** The item's error. */
      reason: BaokitError;
    };

/** The further names and the lifetime of a certificate. */
export interface CertificateOptions extends CallOptions {
  /** DNS names or email addresses, as subject alternative names. */
  altNames?: readonly string[] | null | undefined;
  /** IP addresses, as subject alternative names. */
  ipSans?: readonly string[] | null | undefined;
  /** URIs, such as SPIFFE IDs, as subject alternative names. */
  uriSans?: readonly string[] | null | undefined;
  /** The lifetime in seconds; by default, the role's. */
  ttl?: number | null | undefined;
}

/** The options of `client.keep`. A PKI URI needs `commonName`. */
export type KeepOptions =
  | CallOptions
  | (CertificateOptions & {
      /** The certificate's common name. */
      commonName: string;
    });

/** A credential that the client keeps valid, returned by `client.keep`. */
export class Kept {
  private constructor();
  /** Returns the valid value, without a request. Throws `CREDENTIAL_EXPIRED` if there is none, as in a long outage. */
  current(): KeptValue;
  /** Yields the current value and then each new one, until the handle is closed. A slow consumer gets only the latest. */
  changes(options?: Pick<CallOptions, "signal">): AsyncGenerator<KeptValue, void, void>;
  /**
   * Reports that the value was rejected, and waits for a new one. If there is no valid value, it waits for the next.
   * Fails with `RATE_LIMITED` after five replacements in a row.
   */
  refresh(options?: Pick<CallOptions, "signal">): Promise<KeptValue>;
  /**
   * Writes the private key, the certificate and its CA chain to one PEM file that only its owner can read. Until the handle is
   * closed, each new certificate replaces the file atomically. Fails with `LOCAL_IO` if the first write fails; later failures
   * are logged and retried. Outside Node, it fails with `NOT_SUPPORTED`.
   */
  writePem(path: string): Promise<void>;
  /**
   * Closes the handle. Closing the last one for its URI revokes the leases, or warns if that fails or takes longer than
   * `timeout`, by default 3 seconds.
   */
  close(options?: CallOptions): Promise<void>;
  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** An unknown option throws a `TypeError`. One that doesn't apply to an operation makes it fail with `INVALID_VALUE`. */
export interface TransitOptions {
  /** The context from which a derived key is computed, such as a tenant's ID. OpenBao ignores it if the key isn't derived. */
  context?: Uint8Array | null | undefined;
  /** Data that is authenticated but not encrypted. Decryption needs the same data, which binds a ciphertext to its owner. */
  associatedData?: Uint8Array | null | undefined;
  /** The hash function for signatures and HMACs. The default is `sha2-256`. */
  hashAlgorithm?: string | null | undefined;
  /** The padding of RSA signatures: `pss` or `pkcs1v15`. */
  signatureAlgorithm?: string | null | undefined;
}

/** A transit key, returned by `client.transit`. Batches return one result per item, in order. */
export interface Transit extends Omit<TransitOperations, "free" | typeof Symbol.dispose> {}

/** A new random key. Store its `ciphertext`; `decrypt` returns the key again. */
export interface DataKey {
  /** The key, for encrypting data locally. */
  plaintext: Plaintext;
  /** The key, encrypted with the transit key. */
  ciphertext: string;
}

/** Decrypted bytes. Logs, JSON and strings show `[redacted]`. */
export class Plaintext {
  private constructor();
  /** Returns a copy of the bytes. */
  expose(): Uint8Array;
  /** Zeroes this object's bytes, which can't be exposed afterwards. */
  [Symbol.dispose](): void;
  /** Returns a placeholder without the bytes. */
  toJSON(): string;
  /** Returns a placeholder without the bytes. */
  toString(): string;
}

/**
 * The steps of a rotation outside OpenBao. They get whole secrets, may be async, and fail by throwing. After a crash,
 * they may run again with the same values. Give each a timeout below the client's: the rotation waits for a slower step, and
 * then continues.
 *
 * Use `expose()`: formatting a secret gives a placeholder. In `test`, it has a random suffix, so that a login with it fails.
 *
 * Formatting the object that `next.expose()` returns throws a `TypeError`. So does formatting or serializing `next.password`,
 * if that is the URI's key, contains the generated value, or is the only key that changes. Other properties, such as
 * `old.user`, are `undefined`.
 *
 * A step can log its argument, also with pino's `redact`. If it passes `next.expose()` to Node's `fetch` as its `headers`,
 * this check adds a harmless header, `tostring`.
 */
export interface RotationSteps {
  /** Applies the new value, for example with `ALTER ROLE … PASSWORD`. */
  apply(old: Secret | null, next: SecretValue): unknown;
  /** Checks that a value works, for example by logging in. It may also get the stored value. Returning `false` also fails. */
  test(next: SecretValue): unknown;
  /** Restores the old value after a failure. It must succeed if `apply` changed nothing. */
  undo(old: Secret | null, next: SecretValue): unknown;
}

/** Steps that also build the new secret, for alternating users or for keys that a provider issues. */
export interface CreatingRotationSteps extends RotationSteps {
  /**
   * Returns the secret or its changed keys, with `generated.expose()` as its password. It runs under the lock, and only if the
   * URI has no `#key` and the rotation has no `value`.
   */
  create(old: Secret | null, generated: SecretValue): object | PromiseLike<object>;
}
