// The remains of a client whose memory in the module was freed: its settings and counters, without a credential.

import { texts } from "./settings.js";
import { addOperations } from "./stats.js";
import { Client as RawClient } from "./wasm/baokit.js";

/** The settings need a credential, although a closed client never requests it. */
const NO_TOKEN = { option: "token", supply: () => "" };

/** Copies JSON data. jsdom has no `structuredClone`. @param {unknown} data */
const copy = (data) => JSON.parse(JSON.stringify(data));

/** `settings` reports a mount as `team a/kv`, but the option takes `team%20a/kv`. @param {string} mount */
const encodeMount = (mount) => mount.replace(/\p{White_Space}/gu, encodeURIComponent);

export class ClosedClient {
  #settings;
  #stats;
  #isViaSecretsApi;
  #isUnrevokedTokenOwn;

  /** @param {any} raw The module's client, just before it is freed. */
  constructor(raw) {
    this.#settings = raw.settings();
    this.#stats = raw.stats();
    this.#isViaSecretsApi = raw.isViaSecretsApi();
    this.#isUnrevokedTokenOwn = raw.isUnrevokedTokenOwn();
  }

  settings() {
    return copy(this.#settings);
  }

  stats() {
    return copy(this.#stats);
  }

  /** Creates a closed client in the module, which checks arguments and rejects calls as the original did. */
  createStandIn() {
    const { provider, nodes, namespace, tenant_id: tenantId, accept_legacy: acceptLegacy } = this.#settings;
    const mounts = this.#settings.allowed_mounts.map(encodeMount);
    const options = { namespace: namespace ?? undefined, tenantId, acceptLegacy };
    if (this.#isViaSecretsApi) {
      return RawClient.closed(provider, texts({ ...options, secretsApi: nodes[0] }), undefined, mounts, NO_TOKEN, this.#isUnrevokedTokenOwn);
    }
    return RawClient.closed(provider, texts(options), nodes, mounts, NO_TOKEN, this.#isUnrevokedTokenOwn);
  }

  /** Adds the calls that a stand-in has rejected to the counters. @param {any} standIn */
  addStats(standIn) {
    addOperations(this.#stats.operations, standIn.stats().operations);
  }
}
