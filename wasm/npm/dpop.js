// The key pair that access tokens are bound to (DPoP). The module builds the proofs, but only WebCrypto can sign them.

import { SETTING, wrong } from "./shapes.js";
import { TextEncoder } from "./text.js";

/** Wraps a key pair for the module. Each method returns a function that resolves to a string, for the host to call. */
export class DpopKey {
  #pair;

  /** @param {CryptoKeyPair} pair */
  constructor(pair) {
    const isP256 = (/** @type {any} */ key) => key?.algorithm?.name === "ECDSA" && key.algorithm.namedCurve === "P-256";
    if (![pair.publicKey, pair.privateKey].every(isP256)) wrong("dpopKey", "a CryptoKeyPair for ECDSA with P-256", SETTING);
    this.#pair = pair;
  }

  /** Exports the public key as a JWK, without the optional members that the platform adds. */
  publicKey() {
    return async () => {
      const { kty, crv, x, y } = await crypto.subtle.exportKey("jwk", this.#pair.publicKey);
      return JSON.stringify({ kty, crv, x, y });
    };
  }

  /**
   * Signs `text`. The signature is encoded as base64url.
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
