import { runScenario } from "../../result.mjs";

export const dynamic = "force-dynamic";
export const GET = async () => new Response(await runScenario());
