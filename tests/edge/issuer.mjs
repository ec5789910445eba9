// Runs an issuer and a PDP for test_closed.py, and prints their URLs and some access tokens as one line of JSON.

import { issuer, pdp } from "../../wasm/tests/issuer.mjs";

const { url, token } = await issuer();
const exp = Math.floor(Date.now() / 1000) + 3600;
const tokens = {
  reader: token({ exp, scope: "secrets.read" }),
  destroyer: token({ exp, scope: "secrets.destroy" }),
  stranger: token({ exp, sub: "svc-other" }),
};
console.log(JSON.stringify({ issuer: url, pdp: (await pdp()).url, ...tokens }));
