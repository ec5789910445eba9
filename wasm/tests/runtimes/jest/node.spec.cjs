// The package under jest: comparing secrets, and fake timers.

const { Client } = require("baokit");
const { Client: SysClient } = require("baokit/sys");
const { DevServer } = require("baokit/testing");

const URI = "openbao+kv2://secret/app/api";

afterEach(() => jest.useRealTimers());

test("toEqual compares the values of secrets without printing them", async () => {
  const { env, fetch } = new DevServer();
  const client = Client.fromEnv(env, { fetch });
  await client.write(URI, { a: "canary-1", b: "canary-2", same: "canary-1", text: "1", number: 1 });
  const [a, b, same, text, number] = await Promise.all(["a", "b", "same", "text", "number"].map((key) => client.read(`${URI}#${key}`)));
  expect(a).toEqual(same);
  expect({ ...a }).toEqual({ ...(await SysClient.fromEnv(env, { fetch }).read(`${URI}#a`)) });
  expect(text).not.toEqual(number);
  expect(await client.send("GET", "secret/data/app/api")).not.toEqual(await client.send("GET", "secret/config"));
  const comparisons = [
    () => expect(a).toEqual(b), () => expect(a).toStrictEqual(b), () => expect({ a }).toMatchObject({ a: b }),
    () => expect([a]).toContainEqual(b), () => expect(a).not.toEqual(same), () => expect(a).toEqual({}),
  ];
  for (const compare of comparisons) {
    expect(compare).toThrow();
    expect(compare).not.toThrow("canary");
  }
});

test("concurrent calls finish under fake timers", async () => {
  jest.useFakeTimers();
  const { env, fetch } = new DevServer();
  const client = Client.fromEnv(env, { fetch, token: async () => "root", maxConcurrent: 2 });
  const changes = await Promise.all(["a", "b", "c", "d", "e"].map((name) => client.write(`${URI}-${name}`, {})));
  expect(changes.map(({ newVersion }) => newVersion)).toEqual([1, 1, 1, 1, 1]);
});

test("a slow token function times out only at the request's deadline", async () => {
  jest.useFakeTimers();
  const { env, fetch } = new DevServer();
  const token = jest.fn(() => new Promise((resolve) => setTimeout(resolve, 20_000, "root")));
  const write = (name, timeout) => Client.fromEnv(env, { fetch, token }).write(`${URI}-${name}`, {}, { timeout }).catch(({ code }) => code);
  const results = Promise.all([write("patient", 25), write("hasty", 15)]);
  await jest.advanceTimersByTimeAsync(21_000);
  expect(await results).toMatchObject([{ newVersion: 1 }, "DEADLINE_EXCEEDED"]);
  expect(token).toHaveBeenCalledTimes(2);
});

test("a kept credential survives fake timers that set the date back", async () => {
  const { env, fetch } = new DevServer();
  const client = Client.fromEnv(env, { fetch, allowedMounts: ["openbao+database:database"] });
  await client.request("POST", "sys/mounts/database", { type: "database" });
  await client.request("POST", "database/roles/app", { default_ttl: "1h" });
  const kept = await client.keep("openbao+database://database/app");
  const travel = (doNotFake) => {
    jest.useFakeTimers({ now: new Date("2020-01-01"), doNotFake });
    kept.current();
    jest.useRealTimers();
    kept.current();
  };
  travel(["Date", "performance"]);
  travel(["performance"]);
  expect(kept.current().generation).toBe(1);
  client.close();
});
