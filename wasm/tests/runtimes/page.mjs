import { runScenario } from "./result.mjs";
import { report } from "./settings.mjs";

runScenario().then((text) => fetch(report, { method: "POST", mode: "no-cors", body: text }));
