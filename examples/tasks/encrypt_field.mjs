// Encrypts a field with a transit key, and moves the ciphertext to the newest key version.

import { Client } from "baokit";

const client = Client.fromEnv(process.env, { allowedMounts: ["openbao+transit:transit"] });
// Encrypt and decrypt.
const uri = "openbao+transit://transit/customers";
const key = client.transit(uri, { associatedData: Buffer.from("customer-42") });
const ciphertext = await key.encrypt(Buffer.from("ada@example.com")); // store this string
console.log(new TextDecoder().decode((await key.decrypt(ciphertext)).expose())); // prints ada@example.com

// Rotate the key, and encrypt again.
await client.request("POST", "transit/keys/customers/rotate");
const updated = await key.encrypt((await key.decrypt(ciphertext)).expose());
console.log(new TextDecoder().decode((await key.decrypt(updated)).expose())); // prints ada@example.com

client.close();
