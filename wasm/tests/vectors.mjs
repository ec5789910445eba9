// Runs every vector through the public API. The flow server plays the other side, compares, and keeps
// the tally; nothing is judged here.
//
// usage: node vectors.mjs PATH-OF-FLOW-SERVER REPORT

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { BaokitError, Client, escape, Plaintext, SecretPointer, SecretPrefix, SecretRef, SecretUri } from "baokit";

// No fetch can skip verification, and verifyBatch returns false for a rejected item.
const LACKS_AS_CLIENT = ["verify_tls", "verify_errors"];

const [program, report] = process.argv.slice(2);
const server = spawn(program, ["--face", "javascript", "--report", report, "--watch-stdin"], {
  stdio: ["pipe", "pipe", "inherit"],
});
const lines = createInterface({ input: server.stdout });
const [, base] = (await lines[Symbol.asyncIterator]().next()).value.match(/^listening (\S+)$/);
// Warnings about plain HTTP are not what is looked at here.
console.warn = () => {};

async function control(method, path, body) {
  const answer = await fetch(base + path, { method, body: body && JSON.stringify(body) });
  const document = await answer.json();
  if (!answer.ok) throw new Error(`${method} ${path}: ${document.error}`);
  return document;
}

/** The error as the flow server compares it. */
function told(error) {
  if (error instanceof BaokitError) {
    return { code: error.code, subject: error.subject, server_messages: error.serverMessages() };
  }
  return { code: "FOREIGN", subject: String(error) };
}

async function outcome(work) {
  try {
    return await work();
  } catch (error) {
    return { error: told(error) };
  }
}

async function result(work) {
  const { error, ...fine } = await outcome(work);
  return error ?? fine;
}

const secret = (it) => ({
  value: it.expose(),
  version: it.version,
  created_time: it.createdTime,
  custom_metadata: it.customMetadata,
});
const change = (it) => ({ old_version: it.oldVersion, new_version: it.newVersion, created: it.created });
const names = (it) => ({ names: it.names, is_complete: it.isComplete });
const versions = (it) => ({
  current_version: it.currentVersion,
  custom_metadata: it.customMetadata,
  versions: it.versions.map(({ version, createdTime, deletionTime, destroyed }) => ({
    version, created_time: createdTime, deletion_time: deletionTime, destroyed,
  })),
});
const nothing = () => ({});

const lease = (it) => ({ lease_id: it.leaseId, lease_duration: it.leaseDuration, renewable: it.renewable });
const kept = (it) => ({ ...it, value: it.value.expose() });
const items = (results, convert) => ({ items: results.map((it) => (it.status === "fulfilled" ? convert(it.value) : told(it.reason))) });
const certificate = (it) => it && { altNames: it.alt_names, ipSans: it.ip_sans, uriSans: it.uri_sans, ttl: it.ttl };
const bytes = (list) => list && Uint8Array.from(list);
const transitKey = (client, { uri, options }) => client.transit(uri, {
  context: bytes(options.context), associatedData: bytes(options.associated_data),
  hashAlgorithm: options.hash_algorithm, signatureAlgorithm: options.signature_algorithm,
});
const transitArguments = (item) => [bytes(item.bytes), item.text].filter((it) => it !== null);
const transitValue = (it) => ({ value: it instanceof Plaintext ? [...it.expose()] : it });

const OPERATIONS = {
  read: async (client, step) => secret(await client.read(step.uri, { strong: step.strong })),
  read_text: async (client, step) => ({ value: (await client.read(step.uri)).exposeString() }),
  write: async (client, step) => change(await client.write(step.uri, step.value, { cas: step.cas })),
  patch: async (client, step) => change(await client.patch(step.uri, step.value, { cas: step.cas })),
  rotate: async (client, step) => change(await client.rotate(step.uri, step.value, { mustExist: step.must_exist })),
  delete: async (client, step) => nothing(await client.delete(step.uri)),
  versions: async (client, step) => versions(await client.versions(step.uri)),
  kv2_read: async (client, step) => secret(await client.kv2(step.mount).read(step.path, { version: step.version, strong: step.strong })),
  async kv2_write(client, step) {
    const written = await client.kv2(step.mount).write(step.path, step.value, { cas: step.cas });
    return { version: written.version, created_time: written.createdTime };
  },
  kv2_delete: async (client, step) =>
    nothing(await client.kv2(step.mount).delete(step.path, { versions: step.versions })),
  destroy: async (client, step) => nothing(await client.destroy(step.uri, step.versions)),
  undelete: async (client, step) => nothing(await client.undelete(step.uri, step.versions)),
  kv2_destroy_secret: async (client, step) => nothing(await client.kv2(step.mount).destroySecret(step.path)),
  kv2_write_metadata: async (client, step) =>
    nothing(await client.kv2(step.mount).writeMetadata(step.path, { customMetadata: step.custom })),
  kv2_scan: async (client, step) => names(await client.kv2(step.mount).scan(step.path)),
  async move_all(client, step) {
    await client.move(step.uri, step.to, { allVersions: true });
    return {};
  },
  kv2_versions: async (client, step) => versions(await client.kv2(step.mount).versions(step.path)),
  list: async (client, step) => names(await client.list(step.uri)),
  kv2_list: async (client, step) => names(await client.kv2(step.mount).list(step.path)),
  async send(client, { method, path, query, headers, body, token, namespace, checked }) {
    const options = { query, headers, body: body ?? undefined, token, namespace, checked };
    const answer = await client.send(method, path, options);
    return { status: answer.status, headers: Object.fromEntries(answer.headers), value: answer.expose() };
  },
  async request(client, step) {
    return { value: (await client.request(step.method, step.path, step.body ?? undefined)).expose() };
  },
  async lookup_self(client) {
    const { accessor, policies, ttl, renewable, numUses } = await client.lookupSelf();
    return { accessor, policies, ttl, renewable, num_uses: numUses };
  },
  async renew_self(client, step) {
    const { leaseDuration, renewable } = await client.renewSelf({ increment: step.increment });
    return { lease_duration: leaseDuration, renewable };
  },
  revoke_self: async (client) => nothing(await client.revokeSelf()),
  escape: (client, step) => ({ value: escape(step.name) }),
  close: (client) => nothing(client.close()),
  admit_prefix: (client, step) => nothing(client.admitPrefix(step.uri)),
  read_many: async (client, step) => items(await client.readMany(step.uris), secret),
  async watch(client, step) {
    const first = async (uri) => {
      for await (const { version } of client.watch(uri)) return { version };
    };
    return items(await Promise.allSettled(step.uris.map(first)), (it) => it);
  },
  async rotate_with(client, step) {
    const { oldVersion, newVersion } = await client.rotateWith(step.uri);
    return { old_version: oldVersion, new_version: newVersion };
  },
  async rotate_applied(client, { uri, value, created, if_older_than, failing, failing_calls }) {
    const calls = [];
    const record = (step) => (old, next) => {
      calls.push({ step, old: old?.expose() ?? null, new: next.expose() });
      if (failing.includes(step) || failing_calls.includes(calls.length - 1)) throw new Error(JSON.stringify(next.expose()));
      return step === "create" ? created : undefined;
    };
    const steps = { apply: record("apply"), test: (next) => record("test")(null, next), undo: record("undo") };
    if (created) steps.create = record("create");
    const rotation = client.rotation({ value: value ?? undefined, ifOlderThan: if_older_than });
    const versions = (it) => ({ old_version: it.oldVersion, new_version: it.newVersion });
    return { ...(await client.rotateApplied(uri, rotation, steps).then(versions, told)), calls };
  },
  async lease(client, step) {
    const leased = await client.lease(step.uri);
    return { ...lease(leased), value: leased.value.expose() };
  },
  renew_lease: async (client, step) => lease(await client.renewLease(step.uri, step.lease_id, { increment: step.increment })),
  revoke_lease: async (client, step) => nothing(await client.revokeLease(step.uri, step.lease_id)),
  async issue(client, step) {
    const it = await client.issue(step.uri, step.certificate.common_name, certificate(step.certificate));
    return {
      certificate: it.certificate, ca_chain: it.caChain, private_key: it.privateKey.expose(),
      private_key_type: it.privateKeyType, serial_number: it.serialNumber, expiration: it.expiration,
    };
  },
  transit: async (client, step) => transitValue(await transitKey(client, step)[step.action](...transitArguments(step.item))),
  async transit_batch(client, step) {
    const inputs = step.items.map(transitArguments).map((it) => (step.action === "verify" ? it : it[0]));
    const results = await transitKey(client, step)[`${step.action}Batch`](Array(step.copies).fill(inputs).flat());
    return step.action === "verify" ? { items: results.map(transitValue) } : items(results, transitValue);
  },
  async keep(client, step, handles) {
    return nothing(handles.push(await client.keep(step.uri, { commonName: step.certificate?.common_name, ...certificate(step.certificate) })));
  },
  kept_current: (client, step, handles) => kept(handles[step.handle].current()),
  kept_refresh: async (client, step, handles) => kept(await handles[step.handle].refresh()),
  async kept_change(client, step, handles) {
    for await (const value of handles[step.handle].changes()) if (value.generation >= step.generation) return kept(value);
    return { ended: true };
  },
  kept_close: async (client, step, handles) => nothing(await handles[step.handle].close()),
};

function perform(client, step, handles) {
  const once = () => result(async () => OPERATIONS[step.op](client, step, handles));
  return step.parallel > 1 ? Promise.all(Array.from({ length: step.parallel }, once)) : once();
}

function uri(item) {
  const options = { acceptLegacy: item.legacy, mount: item.mount };
  if (item.as !== "secret") {
    return { canonical: `${SecretPrefix.parse(item.input, { ...options, wildcard: item.as === "wildcard" })}` };
  }
  const parsed = SecretUri.parse(item.input, options);
  const { provider, mount, path, fragment = null, version = null } = parsed;
  return { canonical: `${parsed}`, provider, mount, path, fragment, version: version === null ? null : Number(version) };
}

async function played(item) {
  const { env } = await control("POST", `/cases/${item.id}/start`);
  const options = { provider: item.provider };
  if (item.tenant !== undefined) options.tenantId = item.tenant;
  return outcome(async () => {
    const client = Client.fromEnv(env, options);
    const [results, handles] = [[], []];
    for (const step of item.steps) results.push(await perform(client, step, handles));
    client.close();
    return { results };
  });
}

async function outcomeOf(item) {
  const lacks = item.kind === "config" ? [] : LACKS_AS_CLIENT;
  const need = item.needs.find((need) => lacks.includes(need));
  if (need) return { skipped: need };
  if (item.kind === "uri") return { results: [await result(() => uri(item))] };
  if (item.kind === "pointer") {
    const notation = item.as === "ref" ? SecretRef : SecretPointer;
    return { results: [await result(() => ({ canonical: `${notation.parse(item.input)}` }))] };
  }
  if (item.kind === "config") return { results: [await result(() => Client.describeSettings(item.env, item.provider))] };
  return played(item);
}

for (const item of (await control("GET", "/cases")).cases) {
  const { ok, problem } = await control("POST", `/cases/${item.id}/finish`, await outcomeOf(item));
  if (!ok) console.log(`not ok: ${item.kind} ${item.name}: ${problem}`);
}
// It prints the tally itself.
await control("POST", "/end");
process.exitCode = await new Promise((resolve) => server.on("exit", resolve));
