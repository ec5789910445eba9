/** @jest-environment jsdom */
// The package under jest with jsdom, which has no TextDecoder, fetch, Headers or Response.

const OPTIONS = { url: "http://127.0.0.1:1", token: "root", allowedMounts: ["secret"] };
const URI = "openbao+kv2://secret/app/api#token";

test.each(["baokit", "baokit/sys", "baokit/service", "baokit/testing", "baokit/init"])("%s can be imported", (name) => {
  expect(Object.keys(require(name))).not.toEqual([]);
});

test("a client reads and writes through a custom fetch", async () => {
  const { ReadableStream } = require("node:stream/web");
  const document = { data: { data: { token: "öne" }, metadata: { version: 1, created_time: "2026-01-01T00:00:00Z" } } };
  const headers = new Map([["content-type", "application/json"]]);
  const fetch = async () => ({ status: 200, headers, body: ReadableStream.from([Buffer.from(JSON.stringify(document))]) });
  const client = new (require("baokit").Client)({ ...OPTIONS, fetch });
  expect((await client.read(URI)).exposeString()).toBe("öne");
  expect((await client.send("POST", "secret/data/app/api", { body: Buffer.from("{}") })).status).toBe(200);
});

test("a read fails with LOCAL_IO if there is no global fetch", async () => {
  const client = new (require("baokit").Client)(OPTIONS);
  await expect(client.read(URI)).rejects.toMatchObject({ code: "LOCAL_IO", message: expect.stringContaining("no global fetch") });
});
