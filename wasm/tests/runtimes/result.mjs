import { scenario } from "./scenario.mjs";
import servers from "./settings.mjs";

/** Runs the scenario, and returns `ok` or the error. */
export const runScenario = () => scenario(servers).then(() => "ok", (error) => `${error}\n${error.stack}`);
