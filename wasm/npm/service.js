// The Secrets API as a handler of requests. Its end points and checks are in the module.

import { call, operate } from "./boundary.js";
import { lookup, ownEnvironment } from "./environment.js";
import { BaokitError } from "./error.js";
import { read } from "./exchange.js";
import { warn } from "./host.js";
import { SETTING, SecretValue, address, object, wrong } from "./shapes.js";
import { Service, longestBody } from "./wasm/service.js";

export { BaokitError, SecretValue };

/** @import { Environment, SecretUri, SecretValue as Value } from "./index.js" */
/** @import { AuditEvent, ServiceOptions } from "./service.js" */
/** @typedef {{ address?: string, hostname?: string, remoteAddress?: string }} Connection */

/** The Secrets API with the settings of the environment that it is served in. */
export class SecretsApi {
  #options;
  /** What was made for each environment. @type {WeakMap<Environment, Service>} */
  #services = new WeakMap();
  /** The newest of them. @type {Service | undefined} */
  #newest;
  /** The settings that it has read. @type {Map<string, string | undefined>} */
  #settings = new Map();

  /** @param {ServiceOptions} options */
  constructor(options = {}) {
    const { fetch, token, audit, ...others } = object(options, "options", SETTING);
    for (const [name, value] of Object.entries({ fetch, token, audit })) {
      if (value !== undefined && typeof value !== "function") wrong(name, "a function", SETTING);
    }
    const [unknown] = Object.keys(others);
    if (unknown) wrong(unknown, "left out: there is no such option", SETTING);
    /** @param {string} event */
    const record = (event) => {
      if (!audit) return console.log(event);
      Promise.resolve(audit(JSON.parse(event))).catch((error) => warn(`an audit event was lost: ${error}`));
    };
    this.#options = { fetch, token, record };
  }

  /**
   * Answers a request. It can be passed on by itself.
   * @param {Request} request @param {any} [given] @param {{ waitUntil?(work: Promise<unknown>): void }} [context]
   */
  fetch = async (request, given, context) => {
    const serving = call(() => this.#serving(request, given));
    const answer = operate(() => this.#answer(request, ...serving));
    // On Workers, a request whose caller hangs up would be cut off, and a change could be left half done.
    context?.waitUntil?.(answer);
    return answer;
  };

  /**
   * Reads a secret for the sender of a request, after the checks that the end points make.
   * @param {string | SecretUri} uri @param {Request} request @param {any} [given] @returns {Promise<Value>}
   */
  read(uri, request, given) {
    return operate(() => {
      const [service, peer] = this.#serving(request, given);
      return service.read(address(uri), request.method, new URL(request.url).pathname, [...request.headers], peer);
    });
  }

  /**
   * What serves this environment, and the address at the other end, if it is known.
   * @param {Request} request @param {any} given @returns {[Service, string | undefined]}
   */
  #serving(request, given) {
    const connection = connectionOf(request, given);
    const service = this.#service(connection || !given ? ownEnvironment() : given);
    return [service, connection?.remoteAddress ?? connection?.hostname ?? connection?.address];
  }

  /** @param {Environment} env */
  #service(env) {
    const known = this.#services.get(object(env, "env", SETTING));
    if (known) return known;
    const { text } = lookup(env);
    // A copy with the same settings gets the same service, which knows the proofs that were used.
    if (!this.#newest || [...this.#settings].some(([key, value]) => text(key) !== value)) {
      const { fetch, token, record } = this.#options;
      const settings = new Map();
      /** @param {string} key */
      const note = (key) => settings.set(key, text(key)).get(key);
      this.#newest = new Service({ text: note }, variableNames(env), fetch, token, { record, answer, stream, verifier });
      this.#settings = settings;
    }
    this.#services.set(env, this.#newest);
    return this.#newest;
  }

  /** @param {Request} request @param {Service} service @param {string} [peer] */
  async #answer(request, service, peer) {
    const { method, headers } = request;
    const { pathname, search } = new URL(request.url);
    const body = await read(request.body, Number(headers.get("content-length")), longestBody());
    if (!body) return service.tooLarge(headers.get("origin") ?? undefined);
    const response = await service.handle(method, pathname, search.slice(1), [...headers], body, peer);
    return method === "HEAD" ? new Response(null, response) : response;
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
    // Deno may be allowed to read single variables, but not to list them.
    return [];
  }
}

/**
 * What a server knows of the other end, if it passes that and no environment: Bun, Deno and servers for Node do.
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
 * A function that says whether a key signed a message.
 * @param {string} jwk @param {string} algorithm @param {Uint8Array<ArrayBuffer>} message @param {Uint8Array<ArrayBuffer>} signature
 */
function verifier(jwk, algorithm, message, signature) {
  // The bytes are the module's own memory.
  const [text, signed] = [message.slice(), signature.slice()];
  return async () => {
    const rules = ALGORITHMS[algorithm];
    const key = await crypto.subtle.importKey("jwk", JSON.parse(jwk), rules, false, ["verify"]);
    return crypto.subtle.verify(rules, key, signed, text);
  };
}

/** @param {number} status @param {[string, string][]} headers @param {Uint8Array<ArrayBuffer>} body */
function answer(status, headers, body) {
  // `body` is the module's own memory. Some statuses allow not even an empty one.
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
