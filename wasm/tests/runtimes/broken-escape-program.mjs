import { checkRefusal } from "./broken-escape.mjs";

console.log(await checkRefusal());
