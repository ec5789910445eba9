// Checks that a change is retried on HTTP/2 only if the server didn't process it. The argument is the URL of `failingStreams`.

import { Client } from "baokit";
import { equal } from "./scenario.mjs";

const client = new Client({ url: process.argv[2], token: "root" });
const post = (path) => client.request("POST", path, { key: "value" }).then((response) => response.expose().count, ({ code }) => code);

const found = {};
for (const ending of ["refused", "excluded", "included", "reset"]) {
  // GOAWAY names the last stream that was processed, so there must be an earlier one.
  await post("earlier");
  found[ending] = await post(ending);
}
equal(found, { refused: 2, excluded: 2, included: "INDETERMINATE", reset: "INDETERMINATE" });
console.log("ok");
