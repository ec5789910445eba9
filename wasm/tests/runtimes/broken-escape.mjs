// Breaks the private behaviour with which baokit leaves an async context, as a new version of the runtime might.

import { AsyncLocalStorage } from "node:async_hooks";

const URI = "openbao+kv2://secret/app/api";

function keepContext() {
  if ("Deno" in globalThis) {
    // Replace the internals with a copy, which only baokit sees.
    const { core } = Deno[Deno.internal];
    const internal = Symbol("internal");
    const broken = process.argv[2] === "missing" ? {} : { ...core, setAsyncContext() {} };
    Object.defineProperty(globalThis, "Deno", { value: { ...Deno, internal, [internal]: { core: broken } } });
  } else if ("Bun" in globalThis) {
    WebAssembly.instantiate = async (_, imports) => imports[""];
  } else if ("WebSocketPair" in globalThis) {
    AbortSignal.timeout = () => ({ addEventListener: (_, listener) => setTimeout(listener, 0) });
  } else {
    Object.getOwnPropertySymbols = () => [];
  }
}

/** Returns `ok` if a token function is refused without being called, and the advised string works. */
export async function checkRefusal() {
  keepContext();
  const { Client } = await import("baokit");
  const storage = new AsyncLocalStorage();
  const events = [];
  const fetch = async (_, { headers }) => {
    events.push(new Headers(headers).get("authorization"));
    return Response.json({}, { status: 404 });
  };
  const token = () => {
    events.push("the function ran");
    return storage.getStore();
  };
  const read = (token) => Client.viaSecretsApi("https://api.example", token, { fetch }).read(URI).catch((error) => error);

  for (const visitor of ["alice", "bob"]) {
    const { message } = await storage.run(visitor, () => read(token));
    if (!/^LOCAL_IO: .*pass the access token as a string/.test(message)) return `${events}: ${message}`;
  }
  await read("carol");
  return events.join() === "Bearer carol" ? "ok" : events.join();
}
