// Runs vectors.mjs as one test of `npm test`. It isn't named `*.test.mjs`, because `tests/run` runs the vectors itself.

import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { missing } from "./missing.mjs";

test("the shared vectors pass", { skip: missing.flowServer }, () => {
  const command = ["vectors.mjs", process.env.FLOW_SERVER, "report.json"];
  execFileSync(process.execPath, command, { encoding: "utf8", timeout: 300_000 });
});
