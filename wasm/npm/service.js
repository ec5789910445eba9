// The Secrets API as a fetch handler. Its endpoints and checks are in the wasm module.

import { call, operate } from "./boundary.js";
import { BaokitError } from "./error.js";
import { isWorker } from "./exchange.js";
import { fromFunction } from "./login.js";
import { SETTING, SecretValue, address, object, wrong } from "./shapes.js";
import { Tenants } from "./tenants.js";
import { selectTransport } from "./transport.js";
import { Upload } from "./upload.js";
import { bodyLimits } from "./wasm/service.js";

export { BaokitError, SecretValue };

/** @import { SecretUri, SecretValue as Value } from "./index.js" */
/** @import { AuditLog, Pending } from "./audit-log.js" */
/** @import { ServiceOptions } from "./service.js" */
/** @import { Service } from "./wasm/service.js" */

/** The Secrets API, configured from the environment that it is served in. */
export class SecretsApi {
  #tenants;

  /** @param {ServiceOptions} options */
  constructor(options = {}) {
    const { fetch, transport, token, login, jwt, awsCredentials, audit, ...others } = object(options, "options", SETTING);
    for (const [name, value] of Object.entries({ token, audit })) {
      if (value !== undefined && typeof value !== "function") wrong(name, "a function", SETTING);
    }
    const [unknown] = Object.keys(others);
    if (unknown) wrong(unknown, "omitted: there is no such option", SETTING);
    this.#tenants = new Tenants({
      sender: selectTransport(fetch, transport),
      supplier: fromFunction({ token, login, jwt, awsCredentials }),
      platform: { respond: toResponse, stream, verifier },
      audit,
    });
  }

  /**
   * Handles a request. It is an arrow function, so that it can be passed as a callback.
   * @param {Request} request @param {any} [given] @param {{ waitUntil?(work: Promise<unknown>): void }} [context]
   */
  fetch = async (request, given, context) => {
    /** @type {Pending} */
    const pending = [];
    /** @type {(service: Service, peer: string | undefined, auditLog: AuditLog) => Promise<Response>} */
    const handle = (service, peer, auditLog) => {
      const respond = () => this.#handle(request, service, peer, auditLog, pending);
      return operate(isWorker && !context?.waitUntil ? () => awaitAudit(respond, service, auditLog, pending) : respond);
    };
    const response = call(() => this.#tenants.use(request, given, handle));
    // Keep the request alive: Workers cancel it when the client disconnects, which could leave a write half done.
    // They also cancel it after the response, which would lose the events of an async audit function.
    const audited = () => Promise.allSettled(pending);
    context?.waitUntil?.(response.then(audited, audited));
    return response;
  };

  /**
   * Reads a secret on behalf of the request's sender, with the same checks as the built-in endpoints.
   * @param {string | SecretUri} uri @param {Request} request @param {any} [given] @returns {Promise<Value>}
   */
  read(uri, request, given) {
    /** @type {(service: Service, peer: string | undefined, auditLog: AuditLog) => Promise<Value>} */
    const read = (service, peer, auditLog) => {
      /** @type {Pending} */
      const pending = [];
      const work = () => service.read(address(uri), request.method, new URL(request.url).pathname, [...request.headers], peer, pending);
      return awaitAudit(work, service, auditLog, pending);
    };
    return operate(() => this.#tenants.use(request, given, read));
  }

  /** @param {Request} request @param {Service} service @param {string | undefined} peer @param {AuditLog} auditLog @param {Pending} pending */
  async #handle(request, service, peer, auditLog, pending) {
    const { method, headers } = request;
    const { pathname, search } = new URL(request.url);
    const [longest, small, memory, timeout] = bodyLimits();
    const upload = new Upload({ longest, small, memory, timeout });
    try {
      const body = await upload.receive(request);
      if (typeof body === "string") return service.reject(body, headers.get("origin") ?? undefined);
      if (pathname === "/readyz" && service.requiresAudit()) await auditLog.retry(pending);
      const response = await service.handle(method, pathname, search.slice(1), [...headers], body, peer, pending);
      return method === "HEAD" ? new Response(null, response) : response;
    } finally {
      upload.release();
    }
  }
}

/**
 * Runs `work`, and waits for its audit events. Without `waitUntil`, Workers cancel an async audit function after the response.
 * @template T @param {() => Promise<T>} work @param {Service} service @param {AuditLog} auditLog @param {Pending} pending
 */
async function awaitAudit(work, service, auditLog, pending) {
  const timeout = service.timeout();
  try {
    return await work();
  } finally {
    await auditLog.wait(pending, timeout);
  }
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
