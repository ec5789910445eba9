import { runScenario } from "./result.mjs";

addEventListener("fetch", (event) => event.respondWith(runScenario().then((text) => new Response(text))));
