// The key pair that access tokens are bound to (DPoP). The module makes the proofs; only the platform can sign them.

import { SETTING, wrong } from "./shapes.js";
import { TextEncoder } from "./text.js";

/** What the module asks of a key pair. Each answer is a function that returns a text, as the host calls them. */
export class DpopKey {
  #pair;

  /** @param {CryptoKeyPair} pair */
  constructor(pair) {
    const isLegal = (/** @type {any} */ key) => key?.algorithm?.name === "ECDSA" && key.algorithm.namedCurve === "P-256";
    if (![pair.publicKey, pair.privateKey].every(isLegal)) wrong("dpopKey", "a CryptoKeyPair for ECDSA with P-256", SETTING);
    this.#pair = pair;
  }

  /** The public key as a JWK, without what else the platform writes into it. */
  publicKey() {
    return async () => {
      const { kty, crv, x, y } = await crypto.subtle.exportKey("jwk", this.#pair.publicKey);
      return JSON.stringify({ kty, crv, x, y });
    };
  }

  /**
   * The signature of a text.
   * @param {string} text
   */
  sign(text) {
    return async () => {
      const bytes = await crypto.subtle.sign({ name: "ECDSA", hash: "SHA-256" }, this.#pair.privateKey, new TextEncoder().encode(text));
      const base64 = btoa(String.fromCharCode(...new Uint8Array(bytes)));
      return base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
    };
  }
}
