// The settings of a client: their types, and their names in JavaScript and in core.

import { warn } from "./host.js";
import { closest } from "./options.js";
import { SETTING, boolean, mistake, optional, string, strings, wrong } from "./shapes.js";

/** @param {unknown} value @param {string} name @param {string} code */
function number(value, name, code) {
  return typeof value === "number" ? value : wrong(name, "a number", code, value);
}

/** @type {Record<string, (value: unknown, name: string, code: string) => unknown>} */
const SETTINGS = {
  secretsApi: string,
  provider: string, url: string, urls: strings, token: string, roleId: string, secretId: string, namespace: string,
  caPem: string, clientCertificatePem: string, clientKeyPem: string, verifyTls: boolean, timeout: number,
  renewalThreshold: number, poolSize: number, maxConcurrent: number, tenantId: string, allowedMounts: strings,
  acceptLegacy: boolean,
  caPath: string, tlsServerName: string, proxy: string, authMethod: string, authMount: string, authNamespace: string,
  authRole: string, tokenFile: string, idToken: string, username: string, password: string, wrappedSecretId: string, inline: boolean,
  cacheTtl: number, cacheStaleIfError: number,
};
/** With the settings that the constructor of `Client` handles itself. */
const NAMES = [...Object.keys(SETTINGS), "fetch", "revokeOnClose", "dpopKey"];

/** @param {string} name */
const snakeCase = (name) => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);

/** The JavaScript spelling of the settings, fields and methods that core's messages name. */
const SPELLINGS = new Map(
  [...NAMES, "customMetadata", "deleteVersionAfter", "maxVersions", "metadataCasRequired", "casRequired", "rotateWith"]
    .map((name) => [snakeCase(name), name]),
);

/** Respells the names in a message from core. Parts of paths and URLs stay unchanged. @param {string} text */
export const camelCase = (text) => text.replace(/[\w/.#=-]+/g, (word) => SPELLINGS.get(word) ?? word);

/** Logs a warning from core about the settings. @param {string} text */
export const warnOfSetting = (text) => warn(camelCase(text));

/** Returns the settings after checking their names and types. @param {object} options */
export function checked(options) {
  /** @type {Record<string, any>} */
  const result = {};
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(SETTINGS, name)) {
      const meant = closest(name, NAMES);
      throw mistake(`unknown option ${name}${meant ? `: did you mean ${meant}?` : ""}`, SETTING);
    }
    result[name] = optional(SETTINGS[name])(value, name, SETTING);
  }
  return result;
}

/**
 * Returns alternating names and values in core's spelling: `maxConcurrent: 8` becomes `max_concurrent` and `8`.
 * @param {Record<string, any>} options
 */
export function texts(options) {
  const text = (/** @type {unknown} */ value) => (typeof value !== "number" || Number.isInteger(value) ? String(value) : value.toFixed(9));
  // In the order of the table: core needs a certificate before its key.
  const given = Object.keys(SETTINGS).filter((name) => options[name] !== undefined);
  return given.flatMap((name) => [snakeCase(name), text(options[name])]);
}
