// Checks the error for a missing client certificate. The argument is the URL of a server that requires one.

import { Client } from "baokit";
import { equal } from "./scenario.mjs";

const client = new Client({ url: process.argv[2], token: "root", timeout: 20 });
const error = await client.request("GET", "secret/data/app").catch((caught) => caught);

equal([error.code, error.advice], ["TLS_FAILED", "pass a fetch function that presents one"]);
console.log("ok");
