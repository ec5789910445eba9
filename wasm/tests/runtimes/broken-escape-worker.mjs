import { checkRefusal } from "./broken-escape.mjs";

export default { fetch: async () => new Response(await checkRefusal()) };
