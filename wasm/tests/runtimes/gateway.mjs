// The servers of sent-once.mjs and unprocessed.mjs, which fail in ways that tempt a runtime to resend a request.

import { once } from "node:events";
import { request } from "node:http";
import { constants } from "node:http2";

/**
 * Returns an HTTP/1.1 handler that forwards `/v1/…` to `openbao` and the rest to `secretsApi`, and rejects chunked bodies.
 *
 * - `/lose?METHOD PREFIX` makes it execute the next such request, but close the connection instead of responding.
 * - `/count` returns how many such requests have arrived since.
 * - `/close` closes the connection soon after the response, as at the end of its keep-alive time.
 */
export function lossyGateway(openbao, secretsApi) {
  let watched;
  let count = 0;
  return async (incoming, response) => {
    const { method, url, headers, socket } = incoming;
    if (url.startsWith("/lose?")) {
      watched = decodeURIComponent(url.slice("/lose?".length));
      count = 0;
      return response.end();
    }
    if (url === "/count") return response.end(`${count}`);
    if (url === "/close") return response.end(() => setTimeout(() => socket.destroy(), 50));
    if (headers["transfer-encoding"]) return response.writeHead(411).end();

    const isLost = `${method} ${url}`.startsWith(watched) && ++count === 1;
    const origin = url.startsWith("/v1/") ? openbao : secretsApi;
    const [upstream] = await once(incoming.pipe(request(origin + url, { method, headers })), "response");
    if (!isLost) return upstream.pipe(response.writeHead(upstream.statusCode, upstream.rawHeaders));
    upstream.resume();
    response.destroy();
  };
}

/** The ways in which an HTTP/2 server ends a stream without a response. Only the first two guarantee that it wasn't processed. */
const ENDINGS = {
  refused: (stream) => stream.close(constants.NGHTTP2_REFUSED_STREAM),
  excluded: (stream) => stream.session.goaway(constants.NGHTTP2_NO_ERROR, stream.id - 2, Buffer.from("max_age")),
  included: (stream) => stream.session.destroy(),
  reset: (stream) => stream.close(constants.NGHTTP2_INTERNAL_ERROR),
};

/** Returns an HTTP/2 stream handler that counts the requests to each path, and fails the first one to `/v1/ENDING`. */
export function failingStreams() {
  const counts = new Map();
  return (stream, { ":path": path }) => {
    const count = (counts.get(path) ?? 0) + 1;
    counts.set(path, count);
    stream.on("error", () => {});
    stream.resume().on("end", () => {
      const ending = ENDINGS[path.slice("/v1/".length)];
      if (ending && count === 1) return ending(stream);
      stream.respond({ ":status": 200, "content-type": "application/json" });
      stream.end(JSON.stringify({ count }));
    });
  };
}
