// Logs in with node-vault, prints the secrets that the arguments name, and waits for the end of the input.

import vault from "node-vault";

const client = vault();
await client.approleLogin({ role_id: process.env.OPENBAO_ROLE_ID, secret_id: process.env.OPENBAO_SECRET_ID });
const tokens = [];
for (const path of process.argv.slice(2)) tokens.push((await client.read(`secret/data/${path}`)).data.data.token);
console.log(tokens.join(" "));
process.stdin.resume();
