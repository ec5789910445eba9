// Generated from core/src/config/table.rs by `tests/generate`.

/** The options that all languages share. */
export interface SharedOptions {
  /** The kind of server: `openbao+kv2`, or `hashicorp+kv2` for Vault. Default: `openbao+kv2`. */
  provider?: string | null | undefined;
  /** The address of a node or load balancer: `https://host:port`, with a path prefix behind a reverse proxy, or `unix:///path`. */
  url?: string | null | undefined;
  /** The addresses of up to 64 nodes of one cluster, instead of `url`. */
  urls?: readonly string[] | null | undefined;
  /** The token. An AppRole takes precedence.
   * A function replaces every other login. It is called when a token is first needed, and again when a server doesn't know the token.
   * It may take until the call's deadline, and an exception from it is the `cause` of the call's error. The client neither renews nor revokes its token. */
  token?: string | (() => string | Promise<string>) | null | undefined;
  /** The AppRole role ID. */
  roleId?: string | null | undefined;
  /** The AppRole secret ID. */
  secretId?: string | null | undefined;
  /** A file with the AppRole secret ID, which is read for each login. */
  secretIdFile?: string | null | undefined;
  /** The token that wraps an AppRole secret ID. Requires `roleId`. Only one client can unwrap it. */
  wrappedSecretId?: string | null | undefined;
  /** A file with the token that wraps an AppRole secret ID, which is read for the first login. */
  wrappedSecretIdFile?: string | null | undefined;
  /** The login method: `approle` (secret ID optional), `aws`, `cert`, `jwt`, `kubernetes`, `ldap`, `token`, `userpass`, or `none` for an agent that adds its own token. Default: inferred from the other settings. */
  authMethod?: "approle" | "aws" | "cert" | "jwt" | "kubernetes" | "ldap" | "token" | "userpass" | "none" | null | undefined;
  /** The role for `aws`, `cert`, `jwt` and `kubernetes`, or the role that `wrappedSecretId` must belong to. */
  authRole?: string | null | undefined;
  /** The auth method's mount path, with or without `auth/`. Default: the method's name. */
  authMount?: string | null | undefined;
  /** The namespace to log in to. Default: the client's namespace. */
  authNamespace?: string | null | undefined;
  /** The JWT file for `jwt` and `kubernetes`; without a method, a token file that an agent keeps up to date. Default: for `kubernetes`, the pod's service account. Only in Node, Deno and Bun. */
  tokenFile?: string | null | undefined;
  /** The JWT for `jwt`. Requires `authRole`. */
  idToken?: string | null | undefined;
  /** Logs in to `jwt` with an identity token of GitHub Actions (`github`), Google Cloud (`gcp`) or Azure's managed identity (`azure`). Requires `authRole` and `identityAudience`. */
  identity?: "github" | "gcp" | "azure" | null | undefined;
  /** The identity token's audience; for Azure, the resource. */
  identityAudience?: string | null | undefined;
  /** The client ID of a user-assigned identity in Azure. */
  identityClientId?: string | null | undefined;
  /** The address of the metadata service of Google Cloud, Azure or EC2, or GitHub's endpoint. It must use HTTPS, unless it is on this machine. Default: the platform's. */
  identityUrl?: string | null | undefined;
  /** The region of the STS endpoint that the server's `aws` method uses. `AWS_REGION` has no effect on it. Default: the global endpoint. */
  awsRegion?: string | null | undefined;
  /** The `iam_server_id_header_value` of the server's `aws` method. */
  awsServerId?: string | null | undefined;
  /** The username for `userpass` and `ldap`. */
  username?: string | null | undefined;
  /** The password for `userpass` and `ldap`. */
  password?: string | null | undefined;
  /** A file with the password, which is read for each login. */
  passwordFile?: string | null | undefined;
  /** Sends the credential with every request, so the server stores no token. Default: false. */
  inline?: boolean | null | undefined;
  /** Revokes the login's token when the client is closed. A token that you supply stays valid, and so does that of an Agent or Proxy that replaces the client's. Default: false. It applies to `close`, `using` and `await using`. */
  revokeOnClose?: boolean | null | undefined;
  /** Logs in immediately, and renews the token in the background even if the client is idle. Default: false. */
  keepTokenAlive?: boolean | null | undefined;
  /** The namespace: ASCII names separated by slashes. Default: the root namespace. */
  namespace?: string | null | undefined;
  /** With `leader`, a read sees the completed changes of all clients. With `session`, standbys serve reads, which see at least what this client has changed or seen. Default: leader. */
  consistency?: "leader" | "session" | null | undefined;
  /** Headers for a gateway in front of the nodes, such as Cloudflare Access. They are treated as credentials, and sent only to the configured addresses. */
  headers?: Readonly<Record<string, string>> | null | undefined;
  /** The name to expect in the nodes' certificates. Default: the URL's host. Only in Node: other runtimes refuse it for `https` addresses. */
  tlsServerName?: string | null | undefined;
  /** An HTTP proxy: `http://host:port` or `http://user:password@host:port`. Refused in JavaScript: `fetch` uses the runtime's proxy settings. */
  proxy?: string | null | undefined;
  /** The private CA as PEM text, instead of `caPath`. Only in Node: other runtimes refuse it for `https` addresses. */
  caPem?: string | Uint8Array | null | undefined;
  /** The private CA: a file or directory. Default: the system's CAs. Only in Node: other runtimes refuse it for `https` addresses. */
  caPath?: string | null | undefined;
  /** The client certificate, optionally with its key before or after it. Only in Node: other runtimes refuse it for `https` addresses. */
  clientCertificatePem?: string | Uint8Array | null | undefined;
  /** The client certificate's key. Default: the key in the certificate's PEM. Only in Node: other runtimes refuse it for `https` addresses. */
  clientKeyPem?: string | Uint8Array | null | undefined;
  /** Verifies the nodes' certificates. Default: true. Only in Node: other runtimes refuse it for `https` addresses. */
  verifyTls?: boolean | null | undefined;
  /** The deadline for a whole operation, including login, retries and queueing. The unit is seconds. Default: 30s. */
  timeout?: number | null | undefined;
  /** The number of idle connections kept per node, except in JavaScript, OkHttp and URLSession. Default: the value of `maxConcurrent`. */
  poolSize?: number | null | undefined;
  /** How long before expiry a login's token is renewed, capped at a third of its lease. A token that you supply is renewed halfway through its lease instead. With 0, a supplied token is never renewed. The unit is seconds. Default: 600s. */
  renewalThreshold?: number | null | undefined;
  /** The maximum number of concurrent operations. Others queue until their deadline. Default: 50. */
  maxConcurrent?: number | null | undefined;
  /** The tenant ID shown in errors, 1 to 128 bytes. Default: dev. */
  tenantId?: string | null | undefined;
  /** The mounts that URIs may use, including nested ones such as `team/kv`. `*`, `sys`, `auth`, `identity` and `cubbyhole` are rejected. Default: none, so all URIs are rejected. */
  allowedMounts?: readonly string[] | null | undefined;
  /** Accepts URIs with double slashes or surrounding whitespace. Default: false. */
  acceptLegacy?: boolean | null | undefined;
  /** How long a secret is cached, from 1 s to a day. A cached read may miss changes by other clients. The unit is seconds. Default: no cache. */
  cacheTtl?: number | null | undefined;
  /** How long an expired secret may be served while the cluster is unreachable, sealed or without a leader. The maximum is a day. The unit is seconds. Default: 0. */
  cacheStaleIfError?: number | null | undefined;
}

/** A string; a Worker's variables may also be numbers and booleans. */
type Variable = string | number | boolean;

/** The variables that a client reads. `OPENBAO_…` takes precedence over the same name with `BAO_…` or `VAULT_…`. */
export interface Variables {
  /** The address of a node or load balancer: `https://host:port`, with a path prefix behind a reverse proxy, or `unix:///path`. A variable may list a cluster's nodes, comma-separated. `OPENBAO_AGENT_ADDR` is an agent or proxy that adds its own token; it overrides all addresses except `OPENBAO_URL`. */
  OPENBAO_URL?: Variable | undefined;
  /** The token. An AppRole takes precedence. */
  OPENBAO_TOKEN?: Variable | undefined;
  /** The AppRole role ID. */
  OPENBAO_ROLE_ID?: Variable | undefined;
  /** The AppRole secret ID. */
  OPENBAO_SECRET_ID?: Variable | undefined;
  /** A file with the AppRole secret ID, which is read for each login. */
  OPENBAO_SECRET_ID_FILE?: Variable | undefined;
  /** The token that wraps an AppRole secret ID. Requires `role_id`. Only one client can unwrap it. */
  OPENBAO_WRAPPED_SECRET_ID?: Variable | undefined;
  /** A file with the token that wraps an AppRole secret ID, which is read for the first login. */
  OPENBAO_WRAPPED_SECRET_ID_FILE?: Variable | undefined;
  /** The login method: `approle` (secret ID optional), `aws`, `cert`, `jwt`, `kubernetes`, `ldap`, `token`, `userpass`, or `none` for an agent that adds its own token. */
  OPENBAO_AUTH_METHOD?: Variable | undefined;
  /** The role for `aws`, `cert`, `jwt` and `kubernetes`, or the role that `wrapped_secret_id` must belong to. */
  OPENBAO_AUTH_ROLE?: Variable | undefined;
  /** The auth method's mount path, with or without `auth/`. */
  OPENBAO_AUTH_MOUNT?: Variable | undefined;
  /** The namespace to log in to. */
  OPENBAO_AUTH_NAMESPACE?: Variable | undefined;
  /** The JWT file for `jwt` and `kubernetes`; without a method, a token file that an agent keeps up to date. `BAO_TOKEN_PATH` and `VAULT_TOKEN_PATH` are the CLI's token file: `kubernetes` ignores them with a warning, and so does `jwt` if `OPENBAO_ID_TOKEN` is set. */
  OPENBAO_TOKEN_FILE?: Variable | undefined;
  /** The JWT for `jwt`. Requires `auth_role`. */
  OPENBAO_ID_TOKEN?: Variable | undefined;
  /** Logs in to `jwt` with an identity token of GitHub Actions (`github`), Google Cloud (`gcp`) or Azure's managed identity (`azure`). Requires `auth_role` and `identity_audience`. `github` also reads `ACTIONS_ID_TOKEN_REQUEST_URL` and `ACTIONS_ID_TOKEN_REQUEST_TOKEN`. */
  OPENBAO_IDENTITY?: Variable | undefined;
  /** The identity token's audience; for Azure, the resource. */
  OPENBAO_IDENTITY_AUDIENCE?: Variable | undefined;
  /** The client ID of a user-assigned identity in Azure. */
  OPENBAO_IDENTITY_CLIENT_ID?: Variable | undefined;
  /** The address of the metadata service of Google Cloud, Azure or EC2, or GitHub's endpoint. It must use HTTPS, unless it is on this machine. */
  OPENBAO_IDENTITY_URL?: Variable | undefined;
  /** The region of the STS endpoint that the server's `aws` method uses. `AWS_REGION` has no effect on it. */
  OPENBAO_AWS_REGION?: Variable | undefined;
  /** The `iam_server_id_header_value` of the server's `aws` method. */
  OPENBAO_AWS_SERVER_ID?: Variable | undefined;
  /** The username for `userpass` and `ldap`. The variable applies only to `password_file`. */
  OPENBAO_USERNAME?: Variable | undefined;
  /** A file with the password, which is read for each login. */
  OPENBAO_PASSWORD_FILE?: Variable | undefined;
  /** Logs in immediately, and renews the token in the background even if the client is idle. */
  OPENBAO_KEEP_TOKEN_ALIVE?: Variable | undefined;
  /** The namespace: ASCII names separated by slashes. */
  OPENBAO_NAMESPACE?: Variable | undefined;
  /** With `leader`, a read sees the completed changes of all clients. With `session`, standbys serve reads, which see at least what this client has changed or seen. See reads (docs/reads.md). A web page of another origin uses `session`. */
  OPENBAO_CONSISTENCY?: Variable | undefined;
  /** Headers for a gateway in front of the nodes, such as Cloudflare Access. They are treated as credentials, and sent only to the configured addresses. As text, it is a JSON object of up to 32 strings. Headers that baokit sets, such as `X-Vault-…`, `Host` and `User-Agent`, are rejected. */
  OPENBAO_HEADERS?: Variable | undefined;
  /** The name to expect in the nodes' certificates. */
  OPENBAO_TLS_SERVER_NAME?: Variable | undefined;
  /** An HTTP proxy: `http://host:port` or `http://user:password@host:port`. `HTTP_PROXY` and `HTTPS_PROXY` are ignored. */
  OPENBAO_PROXY_ADDR?: Variable | undefined;
  /** The private CA: a file or directory. A file has at most 16 MiB. `OPENBAO_CACERT_BYTES` contains PEM text. */
  OPENBAO_CACERT?: Variable | undefined;
  /** The client certificate, optionally with its key before or after it. `OPENBAO_CLIENT_CERT` is a path; `OPENBAO_CLIENT_CERT_BYTES` and the option are PEM text. */
  OPENBAO_CLIENT_CERT?: Variable | undefined;
  /** The client certificate's key. `OPENBAO_CLIENT_KEY` is a path; `OPENBAO_CLIENT_KEY_BYTES` and the option are PEM text. */
  OPENBAO_CLIENT_KEY?: Variable | undefined;
  /** Verifies the nodes' certificates. `OPENBAO_SKIP_VERIFY` is the inverse, and also accepts `t` and `f`. */
  OPENBAO_VERIFY_SSL?: Variable | undefined;
  /** The deadline for a whole operation, including login, retries and queueing. `OPENBAO_CLIENT_TIMEOUT=0` selects the default, as in OpenBao's Go client. */
  OPENBAO_TIMEOUT?: Variable | undefined;
  /** The number of idle connections kept per node, except in JavaScript, OkHttp and URLSession. It also limits the requests of one call (docs/reads.md#requests-at-a-time), but not below 8. */
  OPENBAO_POOL_SIZE?: Variable | undefined;
  /** How long before expiry a login's token is renewed, capped at a third of its lease. A token that you supply is renewed halfway through its lease instead. With 0, a supplied token is never renewed. */
  OPENBAO_TOKEN_RENEWAL_THRESHOLD?: Variable | undefined;
  /** The maximum number of concurrent operations. Others queue until their deadline. There is also a limit for one secret (docs/reads.md#many-requests-for-one-secret). */
  OPENBAO_MAX_CONCURRENT_OPERATIONS?: Variable | undefined;
  /** The tenant ID shown in errors, 1 to 128 bytes. */
  TENANT_ID?: Variable | undefined;
  /** The mounts that URIs may use, including nested ones such as `team/kv`. `*`, `sys`, `auth`, `identity` and `cubbyhole` are rejected. The variable is comma-separated. For custom providers of the Secrets API: `azure:vault`, `db:credentials`. */
  TENANT_ALLOWED_MOUNTS?: Variable | undefined;
  /** Accepts URIs with double slashes or surrounding whitespace. See URIs (docs/uris.md#old-uris). */
  SECRET_URI_ACCEPT_LEGACY?: Variable | undefined;
}

/** The options whose effective values a client reports. */
export interface ReportedOptions {
  /** The effective value of the option `provider`. */
  readonly provider: string;
  /** The effective value of the option `keepTokenAlive`. */
  readonly keep_token_alive: boolean;
  /** The effective value of the option `namespace`. */
  readonly namespace: string | null;
  /** The effective value of the option `consistency`. */
  readonly consistency: string;
  /** The effective value of the option `tlsServerName`. */
  readonly tls_server_name: string | null;
  /** The effective value of the option `proxy`. */
  readonly proxy: string | null;
  /** The effective value of the option `verifyTls`. */
  readonly verify_tls: boolean;
  /** The effective value of the option `timeout`. */
  readonly timeout: number;
  /** The effective value of the option `poolSize`. */
  readonly pool_size: number;
  /** The effective value of the option `renewalThreshold`. */
  readonly renewal_threshold: number;
  /** The effective value of the option `maxConcurrent`. */
  readonly max_concurrent: number;
  /** The effective value of the option `tenantId`. */
  readonly tenant_id: string;
  /** The effective value of the option `allowedMounts`. */
  readonly allowed_mounts: string[];
  /** The effective value of the option `acceptLegacy`. */
  readonly accept_legacy: boolean;
}
