// The types of baokit/service.

import type { Request, RequestInit, Response } from "./helper-types.js";
import type { Environment, LoginFunctions, SecretUri, SecretValue } from "./index.js";
export { BaokitError, SecretValue } from "./index.js";

/** An audit event. docs/secrets-api.md lists all events and their fields; fields without a value are absent. */
export interface AuditEvent {
  /** The event type. */
  event: string;
  /** The time, in RFC 3339 format (UTC) with milliseconds. */
  ts: string;
  /** The value of `TENANT_ID`. */
  tenant_id: string;
  /** The caller's tenants, comma-separated, if it was denied and `tenant_id` isn't among them. */
  caller_tenant?: string;
  /** The access token's subject, or `anonymous`. */
  subject: string;
  /** `true` if the issuer signed the token, but the sender may not be its subject. */
  subject_unproven?: boolean;
  /** The issuer of the access token. */
  issuer?: string;
  /** The client that the access token was issued to. */
  client_id?: string;
  /** The purpose of the operation. */
  purpose: string;
  /** The decision, or `error` if there was none. */
  effect: "permit" | "deny" | "error";
  /** How many operations the event represents. */
  sampled: number;
  /** A keyed hash of the URI without key and version, so it is the same for all events of a secret. */
  secret_ref?: string;
  /** How many versions the request named, if `kv_version` lists only the first 100. */
  kv_version_count?: number;
  /** A random ID of the enforcer that recorded the event. */
  source_id: string;
  /** The number of the event within its source, from 1. A gap means that one was lost. */
  sequence: number;
  [field: string]: unknown;
}

/** With `jwt` and `awsCredentials`, the role and the auth method come from the environment. */
export interface ServiceOptions extends LoginFunctions {
  /**
   * Called with each audit event. By default, events are written to `console.log` as lines of JSON. The request waits
   * for this function to return. If it returns a promise, `fetch` passes that to its context's `waitUntil`, and `read`
   * awaits it, as does `fetch` on Workers without a context. An exception or a rejection counts in
   * `audit_sink_failed_total`. With `AUDIT_REQUIRED`, requests then fail until a later call succeeds, and `/readyz` calls
   * this function with the failed event again.
   */
  audit?: ((event: AuditEvent) => void) | undefined;
  /** Returns the OpenBao token, like the `token` option of a `Client`. */
  token?: (() => string | Promise<string>) | undefined;
  /** Called instead of the runtime's `fetch`, for OpenBao, the issuer and the PDP. */
  fetch?: ((input: string, init: RequestInit) => Promise<Response>) | undefined;
  /** `node` sends OpenBao's requests with `node:http` and `node:https`, like the option of a `Client`. */
  transport?: "node" | null | undefined;
}

/**
 * The Secrets API. `export default new SecretsApi()` serves it on Workers, Deno and Bun. Its settings need `OIDC_ISSUER`
 * or, for development, `SECRETS_API_REQUIRE_AUTH=false`.
 */
export class SecretsApi {
  constructor(options?: ServiceOptions);
  /**
   * Handles a request. Settings come from `env`, or from `process.env` if `env` is omitted or is the server's
   * connection info without any of baokit's variables. Equal settings share one login, whichever object has them.
   * Rejects with a `BaokitError` if a setting is missing or invalid, or if settings that come with connection info
   * lack a check that `process.env` enables.
   */
  readonly fetch: (request: Request, env?: Environment, context?: { waitUntil(promise: Promise<unknown>): void }) => Promise<Response>;
  /**
   * Reads a secret on behalf of the request's sender, with the same checks as the built-in endpoints. Use it in your
   * own endpoints. If access is denied, rejects with a `BaokitError` whose `httpStatus` is the status to respond with.
   * It awaits an async `audit` function for up to `OPENBAO_TIMEOUT`. A rejection is counted, and doesn't fail the read.
   */
  read(uri: string | SecretUri, request: Request, env?: Environment): Promise<SecretValue>;
}
