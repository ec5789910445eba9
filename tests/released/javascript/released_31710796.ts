// A program written against commit 31710796, for scheduled rotation; never edited afterwards.
// tsc --strict compiles it, and Node runs it.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, type CreatingRotationSteps, type RotationStatus } from "baokit";

declare const process: { env: Record<string, string | undefined> };

const FOLDER = "openbao+kv2://secret/31710796/javascript/";

test("a scheduled rotation runs once, with steps that log their argument", async () => {
  const client = new Client({ url: process.env.RELEASED_DEV_URL, token: "root", allowedMounts: ["secret"] });
  const log: string[] = [];
  const steps: CreatingRotationSteps = {
    create: (_old, generated) => ({ user: "app", password: generated.expose() }),
    apply: (_old, next) => log.push(`apply ${next}`),
    test: (next) => log.push(`test ${next}`),
    undo: (_old, next) => log.push(`undo ${next}`),
  };
  for (const oldVersion of [0, 1]) {
    const done = await client.rotateApplied(`${FOLDER}db`, client.rotation({ ifOlderThan: 86400 }), steps);
    assert.deepEqual([done.oldVersion, done.newVersion], [oldVersion, 1]);
  }
  const calls = log.map((line) => line.split(" ")[0]);
  assert.deepEqual(calls, ["apply", "test"]);

  const statuses: RotationStatus[] = await client.rotationStatus(FOLDER);
  const rows = statuses.map((status) => [status.state, status.isWhole, typeof status.age]);
  assert.deepEqual(rows, [["ok", true, "number"]]);
});
