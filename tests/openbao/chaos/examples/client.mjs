// The JavaScript equivalent of client.rs.

import { createInterface } from "node:readline";
import { Client } from "baokit";

const client = Client.fromEnv();
for await (const line of createInterface({ input: process.stdin })) {
  const [operation, uri, value] = line.split(" ");
  if (operation === "read") {
    const secret = await client.read(uri);
    console.log(secret.version, secret.exposeString());
  } else if (operation === "write" || operation === "rotate") {
    const { newVersion } = await client[operation](uri, value);
    console.log(newVersion, value);
  } else {
    throw new TypeError(`expected read, write or rotate, got ${line}`);
  }
}
client.close();
