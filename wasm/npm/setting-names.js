// The names of a client's settings, and their conversion between JavaScript and core.

import { SETTING_TYPES } from "./setting-types.js";

/** All option names, including those that only JavaScript has. */
export const NAMES = [...Object.keys(SETTING_TYPES), "fetch", "transport", "dpopKey", "login", "jwt", "awsCredentials"];

/** @param {string} name */
export const snakeCase = (name) => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);

/** The JavaScript spelling of the settings, fields and methods that core's messages name. */
const SPELLINGS = new Map(
  [...NAMES, "customMetadata", "deleteVersionAfter", "maxVersions", "metadataCasRequired", "casRequired", "rotateWith", "fromEnv", "serverMessages"]
    .map((name) => [snakeCase(name), name]),
);

/** Converts the names in a message from core to camelCase, except inside paths and URLs. @param {string} text */
export const camelCase = (text) => text.replace(/[\w/.#=-]+/g, (word) => SPELLINGS.get(word) ?? word);

/** Returns `true` if a client has an option of this name. @param {string} name */
export const isOptionName = (name) => NAMES.includes(name);
