// Issues a certificate, and keeps another one renewed in a PEM file.

import { Client } from "baokit";

const client = Client.fromEnv(process.env, { allowedMounts: ["openbao+pki:pki"] });
// Issue one certificate.
const uri = "openbao+pki://pki/web";
const issued = await client.issue(uri, "app.example.com", { altNames: ["www.example.com"], ttl: 3600 });
console.log(issued.certificate.split("\n")[0]); // prints -----BEGIN CERTIFICATE-----
console.log(issued.privateKey.exposeString().includes("PRIVATE KEY")); // prints true

// Keep a certificate renewed.
const kept = await client.keep(uri, { commonName: "app.example.com" });
await kept.writePem("app.pem");
console.log(kept.current().generation); // prints 1
// Run your server here: renewals stop when the handle closes.
await kept.close();

client.close();
