/// <reference lib="esnext.disposable" />
// The types of baokit/testing.

import type { Request, RequestInit, Response, URL } from "./helper-types.js";

/** A request that reached the server, with the names of its headers. */
export interface Logged {
  method: string;
  target: string;
  headers: string[];
  status: number;
}

/** An OpenBao-compatible server in memory: a `fetch` function without a socket. */
export class DevServer {
  constructor(options?: { rootToken?: string | undefined; seed?: number | undefined });
  readonly rootToken: string;
  /** Settings of a client for this server: `Client.fromEnv(server.env, { fetch: server.fetch })`. */
  readonly env: Record<string, string>;
  /** Pass it to a client as the option `fetch`. */
  readonly fetch: (input: string | URL | Request, init?: RequestInit) => Promise<Response>;
  readonly requests: Logged[];
  clearRequests(): void;
  /** Moves the server's clock forward by this many seconds: tokens expire earlier. */
  advance(seconds: number): void;
  /** Seals the server: it answers every request with 503. */
  seal(): void;
  unseal(): void;
  /** Revokes a token, as another client might. */
  revoke(token: string): void;
  [Symbol.dispose](): void;
}
