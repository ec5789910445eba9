// Generated from core/src/config/table.rs by `WRITE_TABLES=1 cargo test -p baokit-docs`.

/** The options that all languages share. */
export interface SharedOptions {
  /** `hashicorp+kv2` for a client of Vault. Default: `openbao+kv2`. */
  provider?: string | null;
  /** The address of a node or load balancer: `https://host:port`, with a path if a reverse proxy serves OpenBao below one, or `unix:///path`. */
  url?: string | null;
  /** The addresses of all nodes of one cluster, 64 at most, instead of `url`. */
  urls?: readonly string[] | null;
  /** The token. If an AppRole is set too, the AppRole is used.
   * A function replaces every other login. It is called when a token is first needed, and again when a server doesn't know the token.
   * It may take until the call's deadline, and an exception from it is the `cause` of the call's error. The client neither renews nor revokes its token. */
  token?: string | (() => string | Promise<string>) | null;
  /** AppRole: the role id. */
  roleId?: string | null;
  /** AppRole: the secret id. */
  secretId?: string | null;
  /** How to log in: `approle` (also without a secret id), `cert`, `jwt`, `kubernetes`, `token`, `userpass`, or `none` for an agent that adds its own token. Default: inferred from the other settings. */
  authMethod?: "approle" | "cert" | "jwt" | "kubernetes" | "token" | "userpass" | "none" | null;
  /** The role of `cert`, `jwt` and `kubernetes`; with `wrappedSecretId`, the role that it must have been issued for. */
  authRole?: string | null;
  /** Where the auth method is mounted, with or without `auth/`. Default: the method's name. */
  authMount?: string | null;
  /** The namespace of the login. Default: the client's namespace. */
  authNamespace?: string | null;
  /** A file with the JWT of `jwt` and `kubernetes`; without a method, a file with a token that an agent keeps fresh. Default: for `kubernetes` the pod's service account. Only in Node, Deno and Bun. */
  tokenFile?: string | null;
  /** The JWT of `jwt`. It needs `authRole`. */
  idToken?: string | null;
  /** The user's name for `userpass`. */
  username?: string | null;
  /** The user's password. */
  password?: string | null;
  /** AppRole: the wrapping token of the secret id, together with `roleId`. */
  wrappedSecretId?: string | null;
  /** Whether the credential is sent with every request, so that the server stores no token. Default: false. */
  inline?: boolean | null;
  /** Whether closing the client revokes the token of its login. A token that was passed in stays valid. Default: false. It applies to `close`, `using` and `await using`. */
  revokeOnClose?: boolean | null;
  /** The namespace: ASCII names, separated by slashes. Default: the root namespace. */
  namespace?: string | null;
  /** The name in the nodes' certificates. Default: the host of the URL. Only in Node: other runtimes refuse it for `https` addresses. */
  tlsServerName?: string | null;
  /** An HTTP proxy on the way to the nodes: `http://host:port` or `http://user:password@host:port`. Refused in JavaScript: `fetch` uses the runtime's proxy settings. */
  proxy?: string | null;
  /** The private CA as PEM text, instead of `caPath`. Only in Node: other runtimes refuse it for `https` addresses. */
  caPem?: string | null;
  /** The private CA: a file or folder. Default: the system's CAs. Only in Node: other runtimes refuse it for `https` addresses. */
  caPath?: string | null;
  /** The client certificate. It may contain the key too, before or after the certificate. Only in Node: other runtimes refuse it for `https` addresses. */
  clientCertificatePem?: string | null;
  /** The key of the client certificate. Default: the key in the certificate's file or text. Only in Node: other runtimes refuse it for `https` addresses. */
  clientKeyPem?: string | null;
  /** Whether certificates are verified. Default: true. Only in Node: other runtimes refuse it for `https` addresses. */
  verifyTls?: boolean | null;
  /** The deadline of a whole operation, with login, retries and waiting. In seconds. Default: 30s. */
  timeout?: number | null;
  /** How many idle connections are kept for each node. JavaScript ignores it. Default: the value of `maxConcurrent`. */
  poolSize?: number | null;
  /** How long before its expiry a token from a login is renewed; at most a third of its lease. A token that was passed in is renewed in the middle of its lease, and never with 0. In seconds. Default: 600s. */
  renewalThreshold?: number | null;
  /** How many operations run concurrently. Others wait, within their deadline. Default: 50. */
  maxConcurrent?: number | null;
  /** The tenant that errors name, 1 to 128 bytes. Default: dev. */
  tenantId?: string | null;
  /** The mounts that URIs may name. A mount may have several segments, such as `team/kv`; `*`, `sys`, `auth`, `identity` and `cubbyhole` are refused. Default: none, so all URIs are refused. */
  allowedMounts?: readonly string[] | null;
  /** Whether URIs with double slashes or surrounding white space are accepted. Default: false. */
  acceptLegacy?: boolean | null;
  /** How long a secret is cached: 1 s to a day. A cached read may miss changes by other clients. In seconds. Default: no cache. */
  cacheTtl?: number | null;
  /** How much longer a cached secret is served while the cluster can't be reached, is sealed or has no leader: up to a day. In seconds. Default: 0. */
  cacheStaleIfError?: number | null;
}

/** A string; a Worker's variables may also be numbers and booleans. */
type Variable = string | number | boolean;

/** The variables that a client reads. `OPENBAO_…` takes precedence over the same name with `BAO_…` or `VAULT_…`. */
export interface Variables {
  /** The address of a node or load balancer: `https://host:port`, with a path if a reverse proxy serves OpenBao below one, or `unix:///path`. A variable may list all nodes of one cluster, separated by commas. `OPENBAO_AGENT_ADDR` is the address of an agent or proxy that adds its own token; it takes precedence over all addresses except `OPENBAO_URL`. */
  OPENBAO_URL?: Variable;
  /** The token. If an AppRole is set too, the AppRole is used. */
  OPENBAO_TOKEN?: Variable;
  /** AppRole: the role id. */
  OPENBAO_ROLE_ID?: Variable;
  /** AppRole: the secret id. */
  OPENBAO_SECRET_ID?: Variable;
  /** How to log in: `approle` (also without a secret id), `cert`, `jwt`, `kubernetes`, `token`, `userpass`, or `none` for an agent that adds its own token. */
  OPENBAO_AUTH_METHOD?: Variable;
  /** The role of `cert`, `jwt` and `kubernetes`; with `wrapped_secret_id`, the role that it must have been issued for. */
  OPENBAO_AUTH_ROLE?: Variable;
  /** Where the auth method is mounted, with or without `auth/`. */
  OPENBAO_AUTH_MOUNT?: Variable;
  /** The namespace of the login. */
  OPENBAO_AUTH_NAMESPACE?: Variable;
  /** A file with the JWT of `jwt` and `kubernetes`; without a method, a file with a token that an agent keeps fresh. `BAO_TOKEN_PATH` and `VAULT_TOKEN_PATH` are the CLI's token file: `kubernetes` ignores them with a warning, and so does `jwt` if `OPENBAO_ID_TOKEN` is set. */
  OPENBAO_TOKEN_FILE?: Variable;
  /** The JWT of `jwt`. It needs `auth_role`. */
  OPENBAO_ID_TOKEN?: Variable;
  /** The namespace: ASCII names, separated by slashes. */
  OPENBAO_NAMESPACE?: Variable;
  /** The name in the nodes' certificates. */
  OPENBAO_TLS_SERVER_NAME?: Variable;
  /** An HTTP proxy on the way to the nodes: `http://host:port` or `http://user:password@host:port`. `HTTP_PROXY` and `HTTPS_PROXY` are ignored. */
  OPENBAO_PROXY_ADDR?: Variable;
  /** The private CA: a file or folder. `OPENBAO_CACERT_BYTES` contains PEM text. */
  OPENBAO_CACERT?: Variable;
  /** The client certificate. It may contain the key too, before or after the certificate. `OPENBAO_CLIENT_CERT` names a file; `OPENBAO_CLIENT_CERT_BYTES` and the option contain PEM text. */
  OPENBAO_CLIENT_CERT?: Variable;
  /** The key of the client certificate. `OPENBAO_CLIENT_KEY` names a file; `OPENBAO_CLIENT_KEY_BYTES` and the option contain PEM text. */
  OPENBAO_CLIENT_KEY?: Variable;
  /** Whether certificates are verified. `OPENBAO_SKIP_VERIFY` says the opposite, and also accepts `t` and `f`. */
  OPENBAO_VERIFY_SSL?: Variable;
  /** The deadline of a whole operation, with login, retries and waiting. `OPENBAO_CLIENT_TIMEOUT=0` selects the default, as in OpenBao's Go client. */
  OPENBAO_TIMEOUT?: Variable;
  /** How many idle connections are kept for each node. JavaScript ignores it. */
  OPENBAO_POOL_SIZE?: Variable;
  /** How long before its expiry a token from a login is renewed; at most a third of its lease. A token that was passed in is renewed in the middle of its lease, and never with 0. */
  OPENBAO_TOKEN_RENEWAL_THRESHOLD?: Variable;
  /** How many operations run concurrently. Others wait, within their deadline. Processes that read one secret may have [64 together](consistency.md#many-requests-for-one-secret). */
  OPENBAO_MAX_CONCURRENT_OPERATIONS?: Variable;
  /** The tenant that errors name, 1 to 128 bytes. */
  TENANT_ID?: Variable;
  /** The mounts that URIs may name. A mount may have several segments, such as `team/kv`; `*`, `sys`, `auth`, `identity` and `cubbyhole` are refused. In the variable, commas separate them. For providers that an application adds to the Secrets API: `azure:vault`, `db:credentials`. */
  TENANT_ALLOWED_MOUNTS?: Variable;
  /** Whether URIs with double slashes or surrounding white space are accepted. See [URIs](uris.md#old-uris). */
  SECRET_URI_ACCEPT_LEGACY?: Variable;
}

/** The options whose effective values a client reports. */
export interface ReportedOptions {
  readonly provider: string;
  readonly namespace: string | null;
  readonly tls_server_name: string | null;
  readonly proxy: string | null;
  readonly verify_tls: boolean;
  readonly timeout: number;
  readonly pool_size: number;
  readonly renewal_threshold: number;
  readonly max_concurrent: number;
  readonly tenant_id: string;
  readonly allowed_mounts: string[];
  readonly accept_legacy: boolean;
}
