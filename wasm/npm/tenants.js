// Decides which settings apply to a request of the Secrets API, and keeps one service for each set of settings.
//
// A service is found by the values of its settings, because an application may reuse one object for several tenants, or
// create one for each request. The records of used proofs and tokens belong to the module. So changing a setting,
// dropping a service or creating another `SecretsApi` allows no replay.

import { AuditLog } from "./audit-log.js";
import { release } from "./boundary.js";
import { monotonic } from "./clock.js";
import { lookup, ownEnvironment, processEnvironment, variableNames } from "./environment.js";
import { warn } from "./host.js";
import { joinable } from "./joinable.js";
import { AWS_VARIABLES, copyAwsVariables, fromAwsVariables } from "./login.js";
import { SETTING, object } from "./shapes.js";
import { ReplayRecords, Service, digest, requireChecks, settingNames } from "./wasm/service.js";

/** @import { Lookup, Supplier } from "./login.js" */
/** @import { ServiceOptions } from "./service.js" */
/** @typedef {Record<string, unknown>} Variables */
/** @typedef {{ address?: string, hostname?: string, remoteAddress?: string }} Connection */

/** Above this number, the least recently used service is dropped. */
const MAX_SERVICES = 1000;
/** How long a tenant's earlier settings must stay unused before their service is dropped, in milliseconds. */
const REPLACEMENT_DELAY = 5 * 60_000;

/** A proof from before this time is rejected, because an earlier process may have accepted it. */
const loadedAt = Date.now();
/** Created with the first service, since the wasm module may not be loaded earlier. @type {ReplayRecords | undefined} */
let records;

function replayRecords() {
  // A Worker's clock reads 0 outside a request, which would admit every proof from before its start.
  const since = loadedAt || Date.now();
  records ??= new ReplayRecords(Math.floor(since / 1000));
  return records;
}

/** The services of one `SecretsApi`. */
export class Tenants {
  #options;
  /** The services by the digest of their settings, least recently used first. @type {Map<string, Entry>} */
  #entries = new Map();
  /** The services that weren't used since their tenant got other settings, and when that was. @type {Map<Entry, number>} */
  #replaced = new Map();
  /** The variables that any service has read. Deno may not permit reading the others. @type {Set<string>} */
  #names = new Set();
  /** The sizes that `#names` had when services were created. There is usually only one. @type {Set<number>} */
  #nameCounts = new Set();
  /** The service for requests without settings. It is never dropped. @type {{ env: Variables, entry: Entry } | undefined} */
  #default;
  #hasWarnedAboutAudit = false;

  /** @param {{ sender: unknown, supplier: Supplier | undefined, platform: object, audit: ServiceOptions["audit"] }} options */
  constructor(options) {
    this.#options = options;
  }

  /**
   * Passes the request's service to `work`, with the peer's address if it is known, and the service's audit log.
   * @template T @param {Request} request @param {any} given Settings, a server's connection info, both, or nothing.
   * @param {(service: Service, peer: string | undefined, auditLog: AuditLog) => T | Promise<T>} work
   */
  use(request, given, work) {
    const connection = connectionOf(request, given);
    const peer = connection?.remoteAddress ?? connection?.hostname ?? connection?.address;
    const entry = this.#select(given, Boolean(connection));
    this.#markUsed(entry);
    this.#dropUnused();
    return entry.use((service) => work(service, peer, entry.auditLog));
  }

  /** @param {any} given @param {boolean} isConnection */
  #select(given, isConnection) {
    if (!given || (isConnection && !hasSettings(given))) return this.#findDefault();
    // Connection info alone stands for the process's settings, so adding settings to it must not turn a check off.
    if (isConnection) requireChecks(lookup(processEnvironment() ?? {}), lookup(given));
    return this.#find(object(given, "env", SETTING));
  }

  /** Reads `process.env` only once: that is slow, and the application may delete its credentials afterwards. */
  #findDefault() {
    const env = ownEnvironment();
    if (this.#default && this.#default.env === env) return this.#default.entry;
    const entry = this.#find(env);
    // Temporary AWS keys expire, so each login needs the current ones.
    entry.aws.text = lookup(env).text;
    this.#default = { env, entry };
    return entry;
  }

  /** @param {Variables} env */
  #find(env) {
    for (const count of this.#nameCounts) {
      const entry = this.#entries.get(this.#keyOf(env, count));
      if (entry) return entry;
    }
    return this.#create(env);
  }

  /**
   * Returns a digest, so that no key contains a credential. It covers the first `count` names, so that it stays valid
   * when another service adds more.
   * @param {Variables} env @param {number} count
   */
  #keyOf(env, count) {
    const { value: read } = lookup(env);
    const settings = [];
    for (const name of [...this.#names].slice(0, count)) {
      const value = read(name);
      if (value === undefined || value === null) continue;
      // A Worker's binding is an error only if this tenant's service reads it.
      settings.push(name, ["string", "number", "boolean"].includes(typeof value) ? String(value) : null);
    }
    return digest(JSON.stringify([count, settings]));
  }

  /** @param {Variables} env */
  #create(env) {
    const { sender, supplier, platform, audit } = this.#options;
    const { text } = lookup(env);
    /** @param {string} name */
    const track = (name) => {
      const value = text(name);
      this.#names.add(name);
      return value;
    };
    const aws = lookup({});
    // Tenants must not join each other's runs: the function may select a credential by its async context.
    const ownSupplier = supplier ? joinable(supplier) : fromAwsVariables(aws);
    const auditLog = new AuditLog(audit);
    const service = new Service({ text: track }, variableNames(env), sender, ownSupplier, platform, auditLog, replayRecords());
    try {
      if (!audit && service.requiresAudit()) this.#warnAboutAudit();
      if (!supplier && service.usesSupplier()) {
        // The login happens later, when `env` may have another tenant's keys.
        aws.text = lookup(copyAwsVariables(env)).text;
        for (const name of AWS_VARIABLES) track(name);
      }
      this.#nameCounts.add(this.#names.size);
      return this.#add(new Entry(this.#keyOf(env, this.#names.size), service, aws, auditLog));
    } catch (error) {
      close(service);
      throw error;
    }
  }

  #warnAboutAudit() {
    if (this.#hasWarnedAboutAudit) return;
    this.#hasWarnedAboutAudit = true;
    warn("AUDIT_REQUIRED can't detect lost events, because console.log reports no errors: pass an audit function to new SecretsApi()");
  }

  /** @param {Entry} entry */
  #add(entry) {
    for (const other of this.#entries.values()) {
      if (other.tenant === entry.tenant && !this.#replaced.has(other)) this.#replaced.set(other, monotonic());
    }
    this.#entries.set(entry.key, entry);
    return entry;
  }

  /** @param {Entry} entry */
  #markUsed(entry) {
    this.#replaced.delete(entry);
    this.#entries.delete(entry.key);
    this.#entries.set(entry.key, entry);
  }

  /** Keeps a service that is merely idle: its secret ID may work only once, and its callers' leases expire with its token. */
  #dropUnused() {
    for (const [entry, since] of this.#replaced) {
      if (monotonic() - since < REPLACEMENT_DELAY) break;
      this.#drop(entry);
    }
    for (const entry of this.#entries.values()) {
      if (this.#entries.size <= MAX_SERVICES) break;
      this.#drop(entry);
    }
  }

  /** @param {Entry} entry */
  #drop(entry) {
    this.#replaced.delete(entry);
    if (entry === this.#default?.entry) return;
    this.#entries.delete(entry.key);
    entry.release();
  }
}

/** Owns a service, and closes it once it was dropped and its requests have ended. Workers may run no finalizers. */
class Entry {
  #service;
  /** One for `Tenants`, and one for each request in flight. */
  #references = 1;

  /**
   * @param {string} key @param {Service} service @param {Lookup} aws Where the service's logins find the AWS variables.
   * @param {AuditLog} auditLog
   */
  constructor(key, service, aws, auditLog) {
    this.#service = service;
    this.key = key;
    /** @type {string} */
    this.tenant = service.tenant();
    this.aws = aws;
    this.auditLog = auditLog;
  }

  /** @template T @param {(service: Service) => T | Promise<T>} work */
  async use(work) {
    this.#references += 1;
    try {
      return await work(this.#service);
    } finally {
      this.release();
    }
  }

  release() {
    this.#references -= 1;
    if (this.#references === 0) close(this.#service);
  }
}

/** @param {Service} service */
function close(service) {
  service.close();
  release(service);
}

/**
 * Returns the connection info if `given` has what a Bun, Deno or Node server passes in place of an environment.
 * @param {Request} request @param {any} given @returns {Connection | undefined}
 */
function connectionOf(request, given) {
  // Deno would need permission to read these properties as variables.
  if (given === processEnvironment()) return undefined;
  if (typeof given?.requestIP === "function") return given.requestIP(request) ?? {};
  const connection = given?.remoteAddr ?? given?.incoming?.socket;
  return typeof connection === "object" ? connection : undefined;
}

/** The variables of the client and the service. @type {string[] | undefined} */
let allSettings;

/** Returns `true` if `given` has any of baokit's variables. It may inherit them, or be a proxy. @param {Variables} given */
function hasSettings(given) {
  allSettings ??= /** @type {string[]} */ (settingNames());
  return allSettings.some((name) => given[name] !== undefined);
}
