// Runs visitors.mjs for each request, of which the first imports baokit.

import { AsyncLocalStorage } from "node:async_hooks";
import { visit } from "./visitors.mjs";

const storage = new AsyncLocalStorage();
const currentVisitor = () => storage.getStore().get("visitor");

export default {
  fetch({ headers }) {
    // `waitForServer` isn't a visitor.
    if (!headers.has("visitor")) return new Response();
    return storage.run(headers, async () => new Response(await visit(await import("baokit"), currentVisitor, headers.get("echo"))));
  },
};
