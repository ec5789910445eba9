/// <reference lib="esnext.disposable" />
// The types of baokit, for TypeScript and for editors.

import type { ReportedOptions, SharedOptions, Variables } from "./client-settings.js";
import type { Code } from "./codes.js";
import type { CreatingRotationSteps, KeepOptions, Kept, RotationSteps, Settled, Transit, TransitOptions } from "./engines.js";
import type { AbortSignal, CryptoKey, Headers, RequestInit, Response, ResultsFor } from "./helper-types.js";
import type { Observer } from "./observer-types.js";
import type { Entry, Rotated, Stats, Versions as VersionsFields, Watched } from "./results.js";
import type { Sys } from "./sys.js";
import type { Wrapped } from "./sys-results.js";
import type { Client as ClientOperations, Kv2 as Kv2Operations } from "./wasm/baokit.js";
export type { Code, Variables };
export * from "./engines.js";
export * from "./observer-types.js";
export * from "./results.js";
export type { Lease, Wrapped } from "./sys-results.js";

/** A value that JSON can hold. */
export type Json = string | number | boolean | null | Json[] | { [key: string]: Json };

/** The default type of an exposed value: JSON whose keys can be read without a cast. They aren't checked. */
export type Exposed = Json & { [key: string]: any };

/** A whole number, 0 or more. */
export type Whole = number | bigint;

/** What a login function returns. */
export interface LoginRequest {
  /** A path below `auth/`, such as `auth/gcp/login`. */
  path: string;
  /** The fields of the request, as JSON. */
  body: object;
}

/** The credentials of an IAM user or role, as the providers of the AWS SDK return them. */
export interface AwsCredentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}

/**
 * Functions that the client calls for each login. Set at most one, and no other credential. An exception from it is the
 * `cause` of the call's error.
 */
export interface LoginFunctions {
  /** Returns the login request for any auth method or plugin. The client renews and replaces the token. */
  login?: (() => LoginRequest | Promise<LoginRequest>) | null | undefined;
  /** Returns the JWT. Requires `authRole`. */
  jwt?: (() => string | Promise<string>) | null | undefined;
  /** Replaces `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and `AWS_SESSION_TOKEN`. Requires `authMethod: "aws"`. */
  awsCredentials?: (() => AwsCredentials | Promise<AwsCredentials>) | null | undefined;
}

export interface Options extends SharedOptions, LoginFunctions {
  /** Called instead of the runtime's `fetch`. */
  fetch?: ((input: string, init: RequestInit) => Promise<Response>) | undefined;
  /**
   * `node` sends requests with `node:http` and `node:https`, which is faster than `fetch`, but bypasses its mocks and undici's
   * dispatcher and proxy. It needs Node, and can't be combined with `fetch`. Default: `fetch`, unless a TLS setting is used.
   */
  transport?: "node" | null | undefined;
}

/** The options of `Client.viaSecretsApi`. */
export interface SecretsApiOptions extends Pick<Options, "headers" | "timeout" | "maxConcurrent" | "allowedMounts" | "acceptLegacy" | "fetch" | "transport"> {
  /**
   * The key that the access tokens are bound to (DPoP, RFC 9449), for P-256. The client signs a proof for each request with it.
   * Make the pair with `extractable: false`, so that no script can copy the private key.
   */
  dpopKey?: { publicKey: CryptoKey; privateKey: CryptoKey } | undefined;
}

/** An option that the call doesn't take throws a `TypeError`. */
export interface CallOptions {
  /** Aborting the signal ends the request, and the call rejects with the signal's reason. */
  signal?: AbortSignal | null | undefined;
  /** The seconds that this call may last, instead of the client's own. A list may take as long for each page of names. */
  timeout?: number | null | undefined;
}

/** The keys and values of an environment: `process.env`, or the bindings of a Worker. It may have any others. */
export type Environment = Variables | object;

/** The settings of a client, without the credential. */
export interface Settings extends ReportedOptions {
  readonly nodes: string[];
  readonly credential:
    | "token" | "token_file" | "token_from" | "app_role" | "wrapped_app_role" | "user_pass" | "jwt" | "certificate" | "inline"
    | "auto_auth" | "login_from" | "aws";
  readonly ca: string | null;
  readonly client_certificate: [string, string] | null;
  readonly warnings: string[];
}

/** A rotation that `rotateWith` carries out. `client.rotation()` makes it. */
export interface Rotation {
  /** Keep it before the rotation begins: `client.rotation({ operationId })` resumes the rotation. */
  readonly operationId: string;
}

/** Any other option throws a `TypeError`. */
export interface RotationOptions {
  /** The new value; a generated text by default. */
  value?: Json | object | undefined;
  /** How many characters are generated; 32 by default. */
  length?: Whole | null | undefined;
  /** The characters to choose from; letters and digits by default. */
  alphabet?: string | null | undefined;
  /** By default, the key or secret must exist and keep its shape. `false` checks neither. */
  mustExist?: boolean | null | undefined;
  /** Resumes the rotation that was begun under this id. Say again what it rotates to. */
  operationId?: string | null | undefined;
  /** Rotates only if the last rotation is at least this many seconds old. Otherwise, the result has `oldVersion === newVersion`. */
  ifOlderThan?: number | null | undefined;
}

/** The names in a folder. A folder's name ends in a slash. Each name can be passed back unchanged. */
export interface Names {
  names: string[];
  /** False if names may be missing, because a policy hides some and limits the length of lists. */
  isComplete: boolean;
}

/** A list on its way: await all of it, or go over its items with `for await`. */
export type Listed<List, Item> = Promise<List> & AsyncIterable<Item>;

/** A change of a secret's metadata. What it doesn't name stays. */
export interface MetadataChange {
  /** How many versions are kept; 0 leaves it to the mount. */
  maxVersions?: number | undefined;
  casRequired?: boolean | undefined;
  metadataCasRequired?: boolean | undefined;
  /** After how many seconds a version is deleted; 0 leaves it to the mount. */
  deleteVersionAfter?: number | undefined;
  /** A null removes its key, which only a patch can do. */
  customMetadata?: Record<string, string | null> | undefined;
  /** Allows the change on servers that don't compare versions of metadata, such as OpenBao before 2.4. */
  allowUnguarded?: boolean | undefined;
}

/** What is in a folder, with the metadata of each secret. */
export interface Entries {
  entries: Entry[];
  /** False if some may be missing, as with `Names`. */
  isComplete: boolean;
}

/** The versions that OpenBao still has, oldest first. */
export class Versions {
  private constructor();
}
export interface Versions extends VersionsFields {}

/** A secret value. Only `expose` and `exposeString` return it; logs, JSON and strings show `[redacted]`. */
export class SecretValue {
  protected constructor();
  /** The value. */
  expose<T = Exposed>(): T;
  /** The value, if it is a string; else it throws `WRONG_TYPE`. */
  exposeString(): string;
  /** Zeroes this object's copy of the value, which can't be exposed afterwards. Optional: the garbage collector frees the copy. */
  [Symbol.dispose](): void;
  toJSON(): string;
  toString(): string;
}

/** A secret: the whole object, or one value if the URI had a fragment. */
export class Secret extends SecretValue {
  readonly version: number;
  /** When the version was written: RFC 3339 in UTC, by the server's clock. */
  readonly createdTime: string;
  readonly customMetadata: Record<string, string>;
}

/** An answer of OpenBao. Only `expose` and `exposeBytes` return its content. */
export class ApiResponse extends SecretValue {
  readonly status: number;
  readonly headers: Headers;
  /** The JSON document. Other text, such as PEM, is a string; an empty body is null. */
  expose<T = Exposed>(): T;
  /** The body, unchanged. */
  exposeBytes(): Uint8Array;
}

export interface SendOptions extends CallOptions {
  query?: Record<string, string | number> | null | undefined;
  /** These replace the headers of the same names that baokit sends. */
  headers?: Headers | Record<string, string> | null | undefined;
  /** A JSON value, or bytes. For bytes, set the header `Content-Type`. */
  body?: Json | object | Uint8Array | undefined;
  /** Replaces the client's token. An empty string sends none, as for a log-in. */
  token?: string | null | undefined;
  /** Replaces the client's namespace. An empty string is the root namespace. */
  namespace?: string | null | undefined;
  /** False returns error statuses instead of throwing. */
  checked?: boolean | null | undefined;
}

/**
 * Escapes a plain name for a mount or path that is given without a URI, where `%XX` is an escape. Names that baokit
 * returns are escaped already.
 */
export function escape(name: string): string;

/**
 * Returns the URI of a name in a folder, or of one key of that secret. Pass `name` as `list` returned it, and `key` as the
 * secret spells it. A name that ends in a slash yields the subfolder's URI.
 */
export function joinUri(folder: string | SecretPrefix, name: string, key?: string | null): string;

export interface ParseOptions {
  /** Accepts double slashes, and white space around the text. */
  acceptLegacy?: boolean | null | undefined;
  /** A mount from elsewhere. A URI has its own, so that any value is refused. */
  mount?: string | null | undefined;
  /** The mounts of several names, such as `team/kv`, that the text may begin with. */
  mounts?: readonly string[] | null | undefined;
}

/** The canonical URI of one secret, or of one key in it. */
export class SecretUri {
  private constructor();
  static parse(text: string, options?: ParseOptions): SecretUri;
  readonly provider: string;
  readonly mount: string;
  readonly path: string;
  readonly fragment: string | undefined;
  /** A bigint above `Number.MAX_SAFE_INTEGER`. */
  readonly version: number | bigint | undefined;
  /** The canonical text. */
  toString(): string;
  toJSON(): string;
}

/** The canonical prefix of a list, a search or a policy. */
export class SecretPrefix {
  private constructor();
  /** With `wildcard`, the text may end in a slash and a star. */
  static parse(text: string, options?: ParseOptions & { wildcard?: boolean | null | undefined }): SecretPrefix;
  readonly provider: string;
  readonly mount: string;
  /** Empty for the whole mount. */
  readonly path: string;
  readonly wildcard: boolean;
  /** The canonical text. */
  toString(): string;
  toJSON(): string;
}

/** A URI or a pointer. */
export type SecretRef = SecretUri | SecretPointer;
export const SecretRef: {
  /** Parses a pointer or a URI. */
  parse(text: string): SecretRef;
};

/** A pointer to a credential outside any mount: `file:store:name` or `db:credentials:uuid`. */
export class SecretPointer {
  private constructor();
  static parse(text: string): SecretPointer;
  /** The canonical text. */
  toString(): string;
  toJSON(): string;
}

/** The KVv2 engine at one mount. It takes paths instead of URIs, and the tenant's allowed mounts don't limit it. */
export class Kv2 {
  private constructor();
}
export interface Kv2 extends Omit<Kv2Operations, "free" | typeof Symbol.dispose> {}

/** A client of one OpenBao cluster. Its first call logs in. */
export class Client {
  constructor(options: Options);
  /** Makes a client with the settings of an environment, by default `process.env`. Options take precedence. */
  static fromEnv(env?: Environment, options?: Options): Client;
  /** The settings that `fromEnv` would use, without the credential. */
  static describeSettings(env?: Environment, provider?: string | null): Settings;
  /**
   * Makes a client that asks a Secrets API instead of OpenBao, for browsers and other programs without a token of the cluster.
   * `token` is an access token, or a function that returns one. That is called at the first need, and again when the service
   * rejects the token. Operations that the API doesn't offer fail with `NOT_SUPPORTED`.
   *
   * A client acts for one user, so a server creates one for each request. The function runs outside the caller's async context.
   * In Next's edge routes it runs inside, and the client keeps a token for each request.
   */
  static viaSecretsApi(url: string, token: string | (() => string | Promise<string>), options?: SecretsApiOptions): Client;
  readonly settings: Settings;

  /**
   * Reports this client's operations and attempts to `observer` from now on. A second observer throws `INVALID_VALUE`.
   * An observer that refers to the client keeps it from being garbage-collected until it is closed.
   */
  observe(observer: Observer): void;
  /** Returns the client's counters, and how long its token and kept credentials remain valid. Sends no request. */
  stats(): Stats;
  /**
   * The operations for operators: the state of the nodes, unsealing, Raft, mounts, policies and AppRole.
   */
  sys(): Sys;
  /** Reads several secrets or keys concurrently, and returns one result per URI, in order. Keys of the same secret share one request. */
  readMany<Uris extends readonly (string | SecretUri)[] | []>(uris: Uris, options?: CallOptions | null): Promise<ResultsFor<Uris, Settled<Secret>>>;
  /** The KVv2 engine at a mount, for paths instead of URIs. */
  kv2(mount: string): Kv2;
  /** Parses a prefix and checks that the tenant may use its mount. Sends nothing. */
  admitPrefix(text: string): SecretPrefix;
  /** Prepares a rotation for `rotateWith`, which any process can resume by its `operationId`. Sends nothing. */
  rotation(options?: RotationOptions): Rotation;
  /**
   * Carries a rotation out, by default one to 32 new letters and digits. It is recorded in the secret's `customMetadata`: however
   * often it is cut off and resumed, it makes one new version.
   */
  rotateWith(uri: string | SecretUri, rotation?: Rotation, options?: CallOptions): Promise<Rotated>;
  /**
   * Like `rotateWith`, but also changes an external system, such as a database's password. If a step throws, it fails with
   * `ROTATION_FAILED`, and the exception is the error's `cause`.
   */
  rotateApplied(uri: string | SecretUri, rotation: Rotation, steps: RotationSteps | CreatingRotationSteps, options?: CallOptions): Promise<Rotated>;
  /**
   * Obtains a database credential, a certificate or a KVv2 secret, and keeps it valid until the handle is closed. All handles
   * for one URI share one credential. Workers have no background tasks, so call it for each request there.
   */
  keep(uri: string | SecretUri, options?: KeepOptions): Promise<Kept>;
  /** Returns the transit key at `uri`, such as `openbao+transit://transit/orders`. Sends no request. */
  transit(uri: string, options?: TransitOptions): Transit;
  /**
   * Goes over the changes of a secret, without an end: its newest version, then each new one and each deletion. It looks for
   * them every 30 seconds, or as often as `every` says. Leave the loop to end it; while it waits, abort the signal.
   */
  watch(uri: string | SecretUri, options?: Pick<CallOptions, "signal"> & { every?: number | null | undefined }): AsyncGenerator<Watched, never, void>;
  /** Sends any request, with the failover, retries, deadline and redaction of the other calls. */
  send(method: string, path: string, options?: SendOptions): Promise<ApiResponse>;
  /**
   * Wipes token and credential. Later calls fail with `CLIENT_CLOSED`. With `revokeOnClose`, it first revokes a token from
   * a log-in; await the promise then. The options apply to that request.
   */
  close(options?: CallOptions): void | Promise<void>;
  [Symbol.dispose](): void;
  [Symbol.asyncDispose](): Promise<void>;
}
export interface Client extends Omit<ClientOperations, "free" | "sys" | "readMany" | typeof Symbol.dispose> {}

export interface ResolveOptions {
  /** The default is a temporary `Client.fromEnv()`, which is created only if there are references. */
  client?: Client | null | undefined;
  /** The keys to leave alone, such as `COMMIT_MESSAGE` or `cache.url`. */
  literal?: readonly string[] | null | undefined;
}

/**
 * Replaces each value such as `openbao+kv2://secret/app#key` with its secret, in place, and returns `settings`.
 *
 * It searches nested plain objects and arrays, and reads all references with one `readMany`. After `optional:`, a missing or
 * null secret removes its key or item. In `process.env`, a value that isn't a string becomes JSON; elsewhere it keeps its type.
 * A failure changes nothing, and its `BaokitError` names every failing key.
 */
export function resolveReferences<T extends object>(settings: T, options?: ResolveOptions): Promise<T>;

export type Family = "caller" | "policy" | "server" | "transport" | "bug";

/** A failed operation. It never holds a token or a value. */
export class BaokitError extends Error {
  private constructor();
  /** The stable code, for programs to compare. */
  readonly code: Code;
  /** Who has to act. */
  readonly family: Family;
  readonly httpStatus: number;
  /** Whether the secret, version or key is missing, deleted or destroyed. */
  readonly isNotFound: boolean;
  /** The HTTP status of the server's error response, if there was one. */
  readonly serverStatus: number | undefined;
  /** Whether the same call may succeed later. */
  readonly retryable: boolean;
  /** What to do next. */
  readonly advice: string;
  /** The key, path, setting or host at fault. */
  readonly subject: string | undefined;
  /** The node that was asked last. */
  readonly node: string | undefined;
  /** How many requests were sent. */
  readonly tries: number;
  /** The deferred request of `APPROVAL_REQUIRED`. Once it is approved, `sys().unwrap(approval.token)` executes it. */
  readonly approval: Wrapped | undefined;
  /** OpenBao's own error texts. They may quote the request: show them only to people who may see it. */
  serverMessages(): string[];
}
