// Checks that a visitor of a server never acts with another's access token. A mock Secrets API records who each read is for.

const URI = "openbao+kv2://secret/app/api";
/** The tokens that the mock has received. */
const sent = [];

/** Reads a secret, and returns the token that was sent, or else the error's message. */
async function tokenSentBy(client) {
  sent.length = 0;
  const error = await client.read(URI).catch((error) => error);
  return sent[0] ?? error.message;
}

let shared;

/**
 * Handles one request, and returns `ok` or what went wrong.
 * @param currentVisitor Reads the visitor's name from the async context, as a framework's `cookies()` does.
 * @param echo A URL that responds with its query.
 */
export async function visit({ Client }, currentVisitor, echo) {
  const mockApi = async (_, { headers }) => {
    sent.push(new Headers(headers).get("authorization").replace("Bearer ", ""));
    return Response.json({}, { status: 404 });
  };
  const connect = (token) => Client.viaSecretsApi("https://api.example", token, { fetch: mockApi });
  const readLater = async () => {
    await new Promise((resolve) => setTimeout(resolve, 1));
    return currentVisitor();
  };
  const visitor = await currentVisitor();
  const refused = /^LOCAL_IO: .*it ran outside the caller's async context/;
  const accepted = new RegExp(`^${visitor}$`);

  shared ??= connect(currentVisitor);
  const cases = {
    "a shared client": [shared, refused],
    "a new client that reads the context": [connect(readLater), refused],
    "a closure": [connect(() => visitor), accepted],
    "a closure that calls fetch": [connect(async () => (await fetch(`${echo}?${visitor}`)).text()), accepted],
  };
  const failures = [];
  for (const [name, [client, expected]] of Object.entries(cases)) {
    const found = await tokenSentBy(client);
    if (!expected.test(found)) failures.push(`${visitor}, ${name}: ${found}`);
  }
  return failures.join("\n") || "ok";
}
