// Runs visitors.mjs for two requests, of which the first imports baokit. The argument is the URL `echo`.

import { AsyncLocalStorage } from "node:async_hooks";
import { visit } from "./visitors.mjs";

const storage = new AsyncLocalStorage();
const handle = async () => visit(await import("baokit"), () => storage.getStore().visitor, process.argv[2]);

const results = new Set();
for (const visitor of ["alice", "bob"]) results.add(await storage.run({ visitor }, handle));
console.log([...results].join("\n"));
