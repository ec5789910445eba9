import { runScenario } from "./result.mjs";

export default { fetch: async () => new Response(await runScenario()) };
