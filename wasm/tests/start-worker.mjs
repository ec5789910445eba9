// A Worker that times loading baokit. It does so inside a request, because the clock is frozen until the first request.

/** Returns the result of `step` and its duration in milliseconds. */
async function timed(step) {
  // The clock only advances when the Worker waits.
  await scheduler.wait(0);
  const began = performance.now();
  const result = await step();
  await scheduler.wait(0);
  return [result, performance.now() - began];
}

export default {
  async fetch(request) {
    if (!request.url.endsWith("/start")) return new Response("ready");
    const [{ Client }, instantiation] = await timed(() => import("baokit"));
    const settings = { url: "http://127.0.0.1:8200", token: "unused", allowedMounts: ["secret"] };
    const [client, firstClient] = await timed(() => new Client(settings));
    const { warmUp } = await import("./node_modules/baokit/warm-up.js");
    return Response.json({ instantiation, firstClient, isWarm: await warmUp(), canRead: typeof client.read === "function" });
  },
};
