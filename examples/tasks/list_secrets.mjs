// Lists, searches and moves secrets.

import { Client, joinUri } from "baokit";

const client = Client.fromEnv(process.env, { allowedMounts: ["secret"] });
await client.write("openbao+kv2://secret/app/api#token", "one");
await client.write("openbao+kv2://secret/app/db/main#password", "two");

// List one folder.
console.log((await client.list("openbao+kv2://secret/app/")).names); // prints [ 'api', 'db/' ]

// List its subfolders too.
console.log((await client.kv2("secret").scan("app/")).names); // prints [ 'api', 'db/main' ]

// Join a listed name to its folder: if appended, "db#2" would be the key "2" of "db".
const folder = "openbao+kv2://secret/odd/";
await client.write(joinUri(folder, "db#2"), { user: "app" });
for (const name of (await client.list(folder)).names) {
  if (name.endsWith("/")) continue;
  console.log(name, (await client.read(joinUri(folder, name))).version); // prints db#2 1
}

// Search by name.
for (const uri of (await client.search("openbao+kv2://secret/", "main")).uris) {
  console.log(uri); // prints openbao+kv2://secret/app/db/main
}

// Copy one secret, and rename another.
await client.copy("openbao+kv2://secret/app/api", "openbao+kv2://secret/new/api");
await client.move("openbao+kv2://secret/app/db/main", "openbao+kv2://secret/new/db");
console.log((await client.list("openbao+kv2://secret/new/")).names); // prints [ 'api', 'db' ]

client.close();
