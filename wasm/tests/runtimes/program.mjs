import { runScenario } from "./result.mjs";

runScenario().then(console.log);
