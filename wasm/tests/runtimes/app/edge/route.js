import { runScenario } from "../../result.mjs";

export const runtime = "edge";
export const GET = async () => new Response(await runScenario());
