// A program written against commit ba594289, for the new fields of audit events; never edited afterwards.
// tsc --strict compiles it, and Node runs it.

import assert from "node:assert/strict";
import { test } from "node:test";
import { type AuditEvent, SecretsApi } from "baokit/service";

declare const process: { env: Record<string, string | undefined> };

test("events are numbered, and name their secret", async () => {
  const env = { OPENBAO_URL: process.env.RELEASED_DEV_URL, OPENBAO_TOKEN: "root", TENANT_ALLOWED_MOUNTS: "secret", ENVIRONMENT: "dev" };
  const events: AuditEvent[] = [];
  const api = new SecretsApi({ audit: (event) => void events.push(event) });
  for (const key of ["user", "password"]) {
    const uri = encodeURIComponent(`openbao+kv2://secret/ba594289/missing#${key}`);
    await api.fetch(new Request(`http://localhost/api/secrets/value?uri=${uri}`), env);
  }
  const [first, second] = events;
  const names: (string | undefined)[] = [first?.secret_ref, first?.source_id];
  assert(names.every(Boolean));
  assert.deepEqual(names, [second?.secret_ref, second?.source_id]);
  const numbers: (number | undefined)[] = [first?.sequence, second?.sequence, first?.kv_version_count];
  assert.deepEqual(numbers, [1, 2, undefined]);
});
