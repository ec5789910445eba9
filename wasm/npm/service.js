// The Secrets API as a fetch handler. Its endpoints and checks are in the wasm module.

import { call, operate } from "./boundary.js";
import { lookup, ownEnvironment } from "./environment.js";
import { BaokitError } from "./error.js";
import { warn } from "./host.js";
import { fromAwsVariables, fromFunction } from "./login.js";
import { SETTING, SecretValue, address, object, wrong } from "./shapes.js";
import { selectTransport } from "./transport.js";
import { Upload } from "./upload.js";
import { Service, bodyLimits } from "./wasm/service.js";

export { BaokitError, SecretValue };

/** @import { Environment, SecretUri, SecretValue as Value } from "./index.js" */
/** @import { AuditEvent, ServiceOptions } from "./service.js" */
/** @typedef {{ address?: string, hostname?: string, remoteAddress?: string }} Connection */

/** The Secrets API, configured from the environment that it is served in. */
export class SecretsApi {
  #options;
  /** The service for each environment object. @type {WeakMap<Environment, Service>} */
  #services = new WeakMap();
  /** The most recently created service. @type {Service | undefined} */
  #newest;
  /** The variables that the newest service read. @type {Map<string, string | undefined>} */
  #settings = new Map();

  /** @param {ServiceOptions} options */
  constructor(options = {}) {
    const { fetch, transport, token, login, jwt, awsCredentials, audit, ...others } = object(options, "options", SETTING);
    for (const [name, value] of Object.entries({ token, audit })) {
      if (value !== undefined && typeof value !== "function") wrong(name, "a function", SETTING);
    }
    const [unknown] = Object.keys(others);
    if (unknown) wrong(unknown, "omitted: there is no such option", SETTING);
    /** @param {string} event */
    const record = (event) => {
      if (!audit) return console.log(event);
      Promise.resolve(audit(JSON.parse(event))).catch((error) => warn(`an audit event was lost: ${error}`));
    };
    this.#options = { sender: selectTransport(fetch, transport), supplier: fromFunction({ token, login, jwt, awsCredentials }), record };
  }

  /**
   * Handles a request. It is an arrow function, so that it can be passed as a callback.
   * @param {Request} request @param {any} [given] @param {{ waitUntil?(work: Promise<unknown>): void }} [context]
   */
  fetch = async (request, given, context) => {
    const target = call(() => this.#resolve(request, given));
    const response = operate(() => this.#handle(request, ...target));
    // Keep the request alive: Workers cancel it when the client disconnects, which could leave a write half done.
    context?.waitUntil?.(response);
    return response;
  };

  /**
   * Reads a secret on behalf of the request's sender, with the same checks as the built-in endpoints.
   * @param {string | SecretUri} uri @param {Request} request @param {any} [given] @returns {Promise<Value>}
   */
  read(uri, request, given) {
    return operate(() => {
      const [service, peer] = this.#resolve(request, given);
      return service.read(address(uri), request.method, new URL(request.url).pathname, [...request.headers], peer);
    });
  }

  /**
   * Returns the service for this environment, and the peer's address if it is known.
   * @param {Request} request @param {any} given @returns {[Service, string | undefined]}
   */
  #resolve(request, given) {
    const connection = connectionOf(request, given);
    const service = this.#service(connection || !given ? ownEnvironment() : given);
    return [service, connection?.remoteAddress ?? connection?.hostname ?? connection?.address];
  }

  /** @param {Environment} env */
  #service(env) {
    const known = this.#services.get(object(env, "env", SETTING));
    if (known) return known;
    const { text } = lookup(env);
    // Reuse the service for a copy of the environment, so that it still detects replayed DPoP proofs.
    if (!this.#newest || [...this.#settings].some(([key, value]) => text(key) !== value)) {
      const { sender, supplier, record } = this.#options;
      const settings = new Map();
      /** @param {string} key */
      const track = (key) => settings.set(key, text(key)).get(key);
      const tracked = { text: track };
      const platform = { record, respond: toResponse, stream, verifier };
      this.#newest = new Service(tracked, variableNames(env), sender, supplier ?? fromAwsVariables(tracked), platform);
      this.#settings = settings;
    }
    this.#services.set(env, this.#newest);
    return this.#newest;
  }

  /** @param {Request} request @param {Service} service @param {string} [peer] */
  async #handle(request, service, peer) {
    const { method, headers } = request;
    const { pathname, search } = new URL(request.url);
    const [longest, small, memory, timeout] = bodyLimits();
    const upload = new Upload({ longest, small, memory, timeout });
    try {
      const body = await upload.receive(request);
      if (typeof body === "string") return service.reject(body, headers.get("origin") ?? undefined);
      const response = await service.handle(method, pathname, search.slice(1), [...headers], body, peer);
      return method === "HEAD" ? new Response(null, response) : response;
    } finally {
      upload.release();
    }
  }
}

/**
 * Returns the names of an environment's variables.
 * @param {Environment} env @returns {string[]}
 */
function variableNames(env) {
  try {
    return Object.keys(env);
  } catch {
    // Deno may be permitted to read individual variables, but not to list them.
    return [];
  }
}

/**
 * Returns the connection info if `given` is what a Bun, Deno or Node server passes in place of an environment.
 * @param {Request} request @param {any} given @returns {Connection | undefined}
 */
function connectionOf(request, given) {
  if (typeof given?.requestIP === "function") return given.requestIP(request) ?? {};
  const connection = given?.remoteAddr ?? given?.incoming?.socket;
  return typeof connection === "object" ? connection : undefined;
}

/** @type {Record<string, any>} */
const ALGORITHMS = {
  RS256: { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" },
  PS256: { name: "RSA-PSS", hash: "SHA-256", saltLength: 32 },
  ES256: { name: "ECDSA", hash: "SHA-256", namedCurve: "P-256" },
  ES384: { name: "ECDSA", hash: "SHA-384", namedCurve: "P-384" },
  EdDSA: { name: "Ed25519" },
};

/**
 * Returns a function that verifies `signature` over `message`.
 * @param {string} jwk @param {string} algorithm @param {Uint8Array<ArrayBuffer>} message @param {Uint8Array<ArrayBuffer>} signature
 */
function verifier(jwk, algorithm, message, signature) {
  // Copy the bytes: they are views into the module's memory.
  const [text, signed] = [message.slice(), signature.slice()];
  return async () => {
    const rules = ALGORITHMS[algorithm];
    const key = await crypto.subtle.importKey("jwk", JSON.parse(jwk), rules, false, ["verify"]);
    return crypto.subtle.verify(rules, key, signed, text);
  };
}

/** @param {number} status @param {[string, string][]} headers @param {Uint8Array<ArrayBuffer>} body */
function toResponse(status, headers, body) {
  // Copy `body`, which is a view into the module's memory. Pass null if it is empty: some statuses forbid any body.
  return new Response(body.length > 0 ? body.slice() : null, { status, headers });
}

/** @param {number} status @param {[string, string][]} headers @param {{ next(): Promise<string | undefined>, free(): void }} events */
function stream(status, headers, events) {
  const encoder = new TextEncoder();
  let isOpen = true;
  const close = () => {
    if (isOpen) events.free();
    isOpen = false;
  };
  const body = new ReadableStream({
    async pull(controller) {
      const text = await events.next();
      if (!isOpen) return;
      if (text !== undefined) return controller.enqueue(encoder.encode(text));
      close();
      controller.close();
    },
    cancel: close,
  });
  return new Response(body, { status, headers });
}
