// Reads a secret with the settings of the environment. Prints its value, or the error.

import { Client } from "baokit";

try {
  console.log((await Client.fromEnv().read("openbao+kv2://secret/smoke/shared#token")).exposeString());
} catch (error) {
  console.log(String(error));
}
