// Starts headless browsers without their background traffic.

import { writeFileSync } from "node:fs";
import { start } from "./servers.mjs";

const CHROMIUM_FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];

const FIREFOX_PREFERENCES = {
  "app.normandy.enabled": false,
  "browser.newtabpage.enabled": false,
  "browser.region.network.url": "",
  "browser.safebrowsing.update.enabled": false,
  "browser.startup.homepage_override.mstone": "ignore",
  "datareporting.healthreport.uploadEnabled": false,
  "datareporting.policy.dataSubmissionEnabled": false,
  "dom.push.connection.enabled": false,
  "extensions.update.enabled": false,
  "network.captive-portal-service.enabled": false,
  "network.connectivity-service.enabled": false,
  // Some services have no switch, but can't connect without DNS. The tests use only 127.0.0.1.
  "network.dns.disabled": true,
  "network.proxy.type": 0,
  "network.trr.mode": 5,
};

/** Functions that open `address` with a new profile in the folder `profile`, and return the process. */
export const BROWSERS = {
  Chromium(address, profile, env) {
    const sandboxFlags = process.getuid() === 0 ? ["--no-sandbox"] : [];
    return start("chromium", [...CHROMIUM_FLAGS, ...sandboxFlags, `--user-data-dir=${profile}`, address], { env });
  },
  Firefox(address, profile, env) {
    const lines = Object.entries(FIREFOX_PREFERENCES).map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`);
    writeFileSync(`${profile}/user.js`, lines.join(""));
    const flags = ["--headless", "--no-remote", "--profile", profile];
    return start(process.env.BAOKIT_FIREFOX, [...flags, address], { env: { ...env, MOZ_CRASHREPORTER_DISABLE: "1" } });
  },
};
