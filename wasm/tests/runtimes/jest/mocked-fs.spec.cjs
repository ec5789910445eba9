// The package under jest, in a test that mocks the file system.

jest.mock("node:fs");
jest.mock("fs");

test("the module loads although fs is mocked", () => {
  const uri = "openbao+kv2://secret/app/api#token";
  expect(String(require("baokit").SecretUri.parse(uri))).toBe(uri);
});
