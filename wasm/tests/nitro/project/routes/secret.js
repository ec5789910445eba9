import { Client } from "baokit";
import { defineEventHandler } from "h3";
import settings from "../settings.mjs";

export default defineEventHandler(async () => {
  const { url, roleId, secretId } = settings;
  const client = new Client({ url, roleId, secretId, allowedMounts: ["secret"] });
  return (await client.read("openbao+kv2://secret/smoke/shared#token")).exposeString();
});
