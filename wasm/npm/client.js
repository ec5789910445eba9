// What users import: the operations with the names and the manners of JavaScript. Types of arguments
// are checked here, since those mistakes are the language's; every rule of baokit is in the module.

import { withoutContext } from "./async-context.js";
import { borrow, call, invoke, operate, release } from "./boundary.js";
import { ClientOwner } from "./client-owner.js";
import { lookup, ownEnvironment, variableNames } from "./environment.js";
import { DpopKey } from "./dpop.js";
import { BaokitError, explainMisplacedOptions } from "./error.js";
import { warn } from "./host.js";
import { joinable } from "./joinable.js";
import { Kept, keep } from "./kept.js";
import { followAwsVariables, fromAwsVariables, fromFunction } from "./login.js";
import { checkOptions } from "./options.js";
import { resolve } from "./references.js";
import { RequestOwners, isEdgeRoute } from "./request-owners.js";
import { checked, texts } from "./settings.js";
import {
  ApiResponse, NOT_A_VALUE, Name, OURS, SETTING, Secret, SecretValue, URI, Versions, boolean, isBytes, json, mistake, object, optional,
  ours, pairs, string, strings, wrong,
} from "./shapes.js";
import { StepGuard } from "./step-guard.js";
import { withSteps } from "./steps.js";
import { sys } from "./sys-methods.js";
import { Plaintext, transit } from "./transit.js";
import { selectTransport } from "./transport.js";
import { Client as RawClient, Notation, describeSettings, escape as escaped, joinUri as joined, parse, readReferences } from "./wasm/baokit.js";

export { ApiResponse, BaokitError, Kept, Plaintext, Secret, SecretValue, Versions };

const INSPECT = Symbol.for("nodejs.util.inspect.custom");
const READ_REFERENCES = Symbol("readReferences");
const DISPOSE = Symbol.dispose ?? Symbol.for("Symbol.dispose");
const ASYNC_DISPOSE = Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose");

/** Lets `for await` go over what a promise's list has, without awaiting it first. */
function iterable(answer, items) {
  const each = async function* () {
    yield* (await answer)[items];
  };
  return Object.assign(answer, { [Symbol.asyncIterator]: each });
}

/** The options of each rotation that a client has prepared. */
const rotations = new WeakMap();

/** Keeps an observed client alive while a handle uses its raw client, so that a gauge with a weak reference still sees it. */
const observed = new WeakMap();

/** A client of one OpenBao cluster. */
export class Client {
  #owner;
  #revokes;

  constructor(options = {}) {
    const { [OURS]: env, fetch, transport, revokeOnClose, dpopKey, login, jwt, awsCredentials, ...settings } = object(options, "options", SETTING);
    this.#revokes = optional(boolean)(revokeOnClose, "revokeOnClose", SETTING);
    const sender = selectTransport(fetch, transport);
    const token = typeof settings.token === "function" ? settings.token : undefined;
    const { provider, urls, allowedMounts, ...others } = checked(token ? { ...settings, token: undefined } : settings);
    const key = dpopKey && new DpopKey(dpopKey);
    const isForUser = token && settings.secretsApi !== undefined;
    // An edge route can't leave the caller's context, so it keeps a token for each request instead.
    const isPerRequest = isForUser && isEdgeRoute();
    const guarded = isForUser && !isPerRequest ? withoutContext(token) : token;
    const supplier = fromFunction({ token: guarded, login, jwt, awsCredentials }) ?? fromAwsVariables(followAwsVariables(env));
    const create = (sender, supplier) => new RawClient(provider, texts(others), urls, allowedMounts, env && lookup(env), sender, supplier, key);
    const createOwner = () => new ClientOwner(sender, joinable(supplier), create);
    this.#owner = call(() => (isPerRequest ? new RequestOwners(createOwner) : createOwner()));
  }

  static viaSecretsApi(url, token, options = {}) {
    if (typeof token !== "function" && typeof token !== "string") wrong("token", "an access token, or a function that returns one", SETTING, token);
    return new Client({ ...object(options, "options", SETTING), secretsApi: string(url, "url", SETTING), token });
  }

  static fromEnv(env = ownEnvironment(), options = {}) {
    const settings = { ...object(options, "options", SETTING), [OURS]: object(env, "env", SETTING) };
    try {
      return new Client(settings);
    } catch (error) {
      throw explainMisplacedOptions(error, variableNames(env));
    }
  }

  static describeSettings(env = ownEnvironment(), provider = undefined) {
    return call(() => describeSettings(lookup(object(env, "env", SETTING)), optional(string)(provider, "provider", SETTING)));
  }

  static [READ_REFERENCES](client, references) {
    return operate(() => client.#owner.use((raw) => readReferences(raw, references)));
  }

  get settings() {
    return call(() => this.#owner.settings());
  }

  observe(observer) {
    call(() => this.#owner.observe(observer));
    observed.set(this.#owner, this);
  }

  stats() {
    return call(() => this.#owner.stats());
  }

  sys() {
    return sys(this.#owner, (client) => client.sys());
  }

  kv2(mount) {
    return new Kv2(OURS, this.#owner, string(mount, "mount", URI));
  }

  transit(uri, options) {
    return transit(this.#owner, uri, options);
  }

  keep(uri, options) {
    return operate(() => keep(this.#owner.current(), uri, options));
  }

  /** Sends nothing: it asks the guard of the tenant's mounts. */
  admitPrefix(text) {
    return new SecretPrefix(OURS, call(() => this.#owner.use((raw) => raw.admitPrefix(string(text, "text", URI)))));
  }

  #run(name, ...values) {
    return operate(() => this.#owner.use((raw) => invoke("client", raw, name, values)));
  }

  read(uri, options) { return this.#run("read", uri, options); }
  readMany(uris, options) { return this.#run("readMany", uris, options); }
  write(uri, value, options) { return this.#run("write", uri, value, options); }
  patch(uri, changes, options) { return this.#run("patch", uri, changes, options); }
  rotate(uri, value, options) { return this.#run("rotate", uri, value, options); }
  delete(uri, options) { return this.#run("delete", uri, options); }
  undelete(uri, versions, options) { return this.#run("undelete", uri, versions, options); }
  destroy(uri, versions, options) { return this.#run("destroy", uri, versions, options); }
  versions(uri, options) { return this.#run("versions", uri, options); }
  metadata(uri, options) { return this.#run("metadata", uri, options); }
  setOwner(uri, owner, options) { return this.#run("setOwner", uri, owner, options); }
  list(prefix, options) { return iterable(this.#run("list", prefix, options), "names"); }
  search(prefix, text, options) { return iterable(this.#run("search", prefix, text, options), "uris"); }
  rotationStatus(prefix, options) { return this.#run("rotationStatus", prefix, options); }
  copy(from, to, options) { return this.#run("copy", from, to, options); }
  move(from, to, options) { return this.#run("move", from, to, options); }
  lease(uri, options) { return this.#run("lease", uri, options); }
  renewLease(uri, leaseId, options) { return this.#run("renewLease", uri, leaseId, options); }
  revokeLease(uri, leaseId, options) { return this.#run("revokeLease", uri, leaseId, options); }
  issue(uri, commonName, options) { return this.#run("issue", uri, commonName, options); }
  request(method, path, body, options) { return this.#run("request", method, path, body, options); }
  lookupSelf(options) { return this.#run("lookupSelf", options); }
  renewSelf(options) { return this.#run("renewSelf", options); }
  revokeSelf(options) { return this.#run("revokeSelf", options); }
  logOut(options) { return this.#run("logOut", options); }

  rotation(options) {
    checkOptions("client.rotation", options);
    if (typeof options === "number") throw mistake("client.rotation() takes an object of options: pass { length }");
    const { value, length, alphabet, mustExist, operationId, ifOlderThan } = object(options ?? {}, "options");
    if (value !== undefined && (length ?? alphabet) !== undefined) throw mistake("a value that is given has no length and no alphabet");
    const saved = { value, length, alphabet, mustExist, operationId, ifOlderThan };
    const prepare = (client) => borrow(client.rotation(saved), (raw) => raw.operationId);
    const rotation = { operationId: call(() => this.#owner.use(prepare)) };
    // The property isn't enumerable, so a rotation still prints and compares as its ID alone.
    Object.defineProperty(rotation, NOT_A_VALUE, { value: "is a rotation: pass it to rotateWith(), or write its operationId" });
    Object.freeze(rotation);
    // A copy, since the caller may modify the value. Core has checked its depth.
    if (value !== undefined) saved.value = JSON.parse(json(value, Infinity));
    rotations.set(rotation, saved);
    return rotation;
  }

  rotateWith(uri, prepared = undefined, options = undefined) {
    return operate(() => {
      checkOptions("client.rotateWith", options);
      return this.#rotate(uri, prepared, undefined, options);
    });
  }

  rotateApplied(uri, prepared, steps, options = undefined) {
    return operate(() => {
      checkOptions("client.rotateApplied", options);
      const guard = new StepGuard(uri, rotations.get(prepared));
      return withSteps(steps, guard, (wrapped) => this.#rotate(uri, prepared, wrapped, options));
    });
  }

  #rotate(uri, prepared, steps, options) {
    const rotation = prepared === undefined ? this.rotation() : prepared;
    const saved = rotations.get(rotation) ?? wrong("rotation", "one that client.rotation() has made", undefined, rotation);
    return this.#owner.use((client) => borrow(client.rotation(saved, rotation.operationId), (raw) => client.rotateWith(uri, raw, steps, options)));
  }

  async *watch(uri, options) {
    checkOptions("client.watch", options);
    const owner = call(() => this.#owner.current());
    const watch = call(() => owner.use((raw) => raw.watch(uri, options)));
    try {
      while (true) yield await operate(() => owner.use(() => watch.next({ signal: options?.signal })));
    } finally {
      release(watch);
    }
  }

  send(method, path, options) {
    return operate(() => {
      checkOptions("client.send", options);
      const { query, headers, body, token, namespace, checked } = object(options ?? {}, "options");
      const bytes = isBytes(body) ? body : undefined;
      // jsdom has no class Headers.
      const isHeaders = globalThis.Headers && headers instanceof Headers;
      return this.#owner.use((raw) => raw.send(
        string(method, "method"), string(path, "path", URI),
        pairs(query, "query"), pairs(isHeaders ? Object.fromEntries(headers) : headers, "headers"),
        bytes ? undefined : body, bytes,
        optional(string)(token, "token"), optional(string)(namespace, "namespace"),
        optional(boolean)(checked, "checked") ?? true, options,
      ));
    });
  }

  close(options) {
    checkOptions("client.close", options);
    if (this.#revokes) return this.logOut(options).catch((error) => warn(`could not revoke the token, which stays valid until it expires: ${error.message}`));
    call(() => this.#owner.use((raw) => raw.close()));
  }

  [DISPOSE]() {
    this.close();
  }

  async [ASYNC_DISPOSE]() {
    await this.close();
  }

  toJSON() {
    return { nodes: this.settings.nodes };
  }

  toString() {
    return `Client(${this.settings.nodes})`;
  }

  [INSPECT]() {
    return this.toString();
  }
}

/** The KVv2 engine at one mount. */
class Kv2 {
  #client;
  #mount;

  constructor(key, client, mount) {
    ours(key);
    this.#client = client;
    this.#mount = mount;
  }

  #run(name, ...values) {
    return operate(() => this.#client.use((client) => borrow(client.kv2(this.#mount), (raw) => invoke("kv2", raw, name, values))));
  }

  read(path, options) { return this.#run("read", path, options); }
  write(path, data, options) { return this.#run("write", path, data, options); }
  patch(path, changes, options) { return this.#run("patch", path, changes, options); }
  delete(path, options) { return this.#run("delete", path, options); }
  undelete(path, versions, options) { return this.#run("undelete", path, versions, options); }
  destroy(path, versions, options) { return this.#run("destroy", path, versions, options); }
  destroySecret(path, options) { return this.#run("destroySecret", path, options); }
  versions(path, options) { return this.#run("versions", path, options); }
  metadata(path, options) { return this.#run("metadata", path, options); }
  writeMetadata(path, change, options) { return this.#run("writeMetadata", path, change, options); }
  patchMetadata(path, change, options) { return this.#run("patchMetadata", path, change, options); }
  subkeys(path, options) { return this.#run("subkeys", path, options); }
  list(folder, options) { return iterable(this.#run("list", folder, options), "names"); }
  listDetailed(folder, options) { return iterable(this.#run("listDetailed", folder, options), "entries"); }
  scan(folder, options) { return iterable(this.#run("scan", folder, options), "names"); }
  config(options) { return this.#run("config", options); }
  writeConfig(config, options) { return this.#run("writeConfig", config, options); }

  toString() {
    return `Kv2(${this.#mount})`;
  }

  [INSPECT]() {
    return this.toString();
  }
}

/** The canonical URI of one secret, or of one key in it. */
class SecretUri extends Name {
  constructor(key, parsed) {
    ours(key);
    const { text, provider, mount, path, fragment, version } = parsed;
    // A bigint only where a number would not be exact.
    const exact = Number.isSafeInteger(Number(version)) ? Number(version) : BigInt(version);
    super(key, text, { provider, mount, path, fragment: fragment || undefined, version: exact || undefined });
  }

  static parse(text, options = {}) {
    checkOptions("SecretUri.parse", options);
    return new SecretUri(OURS, parsed(Notation.Uri, text, options));
  }
}

/** The canonical prefix that a list, a search or a policy names. */
class SecretPrefix extends Name {
  constructor(key, parsed) {
    ours(key);
    const { text, provider, mount, path, wildcard } = parsed;
    super(key, text, { provider, mount, path, wildcard });
  }

  static parse(text, options = {}) {
    checkOptions("SecretPrefix.parse", options);
    const { wildcard } = object(options, "options");
    const notation = optional(boolean)(wildcard, "wildcard") ? Notation.Wildcard : Notation.Prefix;
    return new SecretPrefix(OURS, parsed(notation, text, options));
  }
}

/** A pointer to a credential outside any mount. */
class SecretPointer extends Name {
  static parse(text) {
    return new SecretPointer(OURS, parsed(Notation.Pointer, text));
  }
}

/** A reference to a secret in either notation; it becomes a pointer or a URI. */
const SecretRef = Object.freeze({
  parse(text) {
    const reference = parsed(Notation.Ref, text);
    return typeof reference === "string" ? new SecretPointer(OURS, reference) : new SecretUri(OURS, reference);
  },
});

/** Returns the canonical string of a pointer, or the parts of a URI or prefix. */
function parsed(notation, text, options = {}) {
  const { acceptLegacy, mount, mounts } = object(options, "options");
  const lenient = optional(boolean)(acceptLegacy, "acceptLegacy") ?? false;
  const others = optional(strings)(mounts, "mounts", URI) ?? [];
  return call(() => parse(notation, string(text, "text", URI), lenient, optional(string)(mount, "mount", URI), others));
}

/** Plain text as it is written below the level of URIs. */
export function escape(name) {
  return call(() => escaped(string(name, "name", URI)));
}

/** Returns the URI of a listed name in a folder, or of one key of that secret. */
export function joinUri(folder, name, key = undefined) {
  const prefix = folder instanceof SecretPrefix ? folder.toString() : string(folder, "folder", URI);
  return call(() => joined(prefix, string(name, "name", URI), optional(string)(key, "key", URI)));
}

/** Replaces the KV references in an object, such as `process.env`, with their values. */
export function resolveReferences(settings, options) {
  return resolve({ Client, readReferences: Client[READ_REFERENCES] }, settings, options);
}

export { Kv2, SecretPointer, SecretPrefix, SecretRef, SecretUri };
