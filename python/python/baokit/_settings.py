"""Types of keyword arguments, for programs that pass them on: `def connect(**settings: Unpack[baokit.Settings])`."""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from datetime import timedelta
from os import PathLike
from typing import TYPE_CHECKING, Any, Protocol, TypedDict

from ._baokit import SecretValue

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

__all__ = ["DpopSigner", "MetadataChange", "SecretsApiSettings", "Settings"]


class Model(Protocol):
    """A model of pydantic."""

    def model_dump(self) -> dict[str, Any]:
        """The model as a dict."""


type Json = str | int | float | bool | Mapping[str, Json] | Sequence[Json] | None
"""What JSON can hold: str, int of 64 bits, float, bool, None, and mappings, lists and tuples of these."""

type Value = Json | SecretValue | Mapping[str, object] | DataclassInstance | Model
"""The values that can be written. A TypedDict is a Mapping of objects."""


class Settings(TypedDict, total=False):
    """The keyword arguments of a client; docs/settings.md explains each. None means not given."""

    # Generated from core/src/config/table.rs by `tests/generate`.
    provider: str | None
    """The kind of server: `openbao+kv2`, or `hashicorp+kv2` for Vault. Default: `openbao+kv2`."""
    url: str | None
    """The address of a node or load balancer: `https://host:port`, with a path prefix behind a reverse proxy, or
    `unix:///path`."""
    urls: Iterable[str] | None
    """The addresses of up to 64 nodes of one cluster, instead of `url`."""
    token: str | Callable[[], str | SecretValue | Awaitable[str | SecretValue]] | None
    """The token. An AppRole takes precedence."""
    role_id: str | None
    """The AppRole role ID."""
    secret_id: str | None
    """The AppRole secret ID."""
    secret_id_file: str | PathLike[str] | None
    """A file with the AppRole secret ID, which is read for each login."""
    wrapped_secret_id: str | None
    """The token that wraps an AppRole secret ID. Requires `role_id`. Only one client can unwrap it."""
    wrapped_secret_id_file: str | PathLike[str] | None
    """A file with the token that wraps an AppRole secret ID, which is read for the first login."""
    auth_method: str | None
    """The login method: `approle` (secret ID optional), `aws`, `cert`, `jwt`, `kubernetes`, `ldap`, `token`, `userpass`, or
    `none` for an agent that adds its own token. Default: inferred from the other settings."""
    auth_role: str | None
    """The role for `aws`, `cert`, `jwt` and `kubernetes`, or the role that `wrapped_secret_id` must belong to."""
    auth_mount: str | None
    """The auth method's mount path, with or without `auth/`. Default: the method's name."""
    auth_namespace: str | None
    """The namespace to log in to. Default: the client's namespace."""
    token_file: str | PathLike[str] | None
    """The JWT file for `jwt` and `kubernetes`; without a method, a token file that an agent keeps up to date. Default: for
    `kubernetes`, the pod's service account."""
    id_token: str | None
    """The JWT for `jwt`. Requires `auth_role`."""
    identity: str | None
    """Logs in to `jwt` with an identity token of GitHub Actions (`github`), Google Cloud (`gcp`) or Azure's managed identity
    (`azure`). Requires `auth_role` and `identity_audience`."""
    identity_audience: str | None
    """The identity token's audience; for Azure, the resource."""
    identity_client_id: str | None
    """The client ID of a user-assigned identity in Azure."""
    identity_url: str | None
    """The address of the metadata service of Google Cloud, Azure or EC2, or GitHub's endpoint. It must use HTTPS, unless it is on
    this machine. Default: the platform's."""
    aws_region: str | None
    """The region of the STS endpoint that the server's `aws` method uses. `AWS_REGION` has no effect on it. Default: the global
    endpoint."""
    aws_server_id: str | None
    """The `iam_server_id_header_value` of the server's `aws` method."""
    username: str | None
    """The username for `userpass` and `ldap`."""
    password: str | None
    """The password for `userpass` and `ldap`."""
    password_file: str | PathLike[str] | None
    """A file with the password, which is read for each login."""
    inline: bool | None
    """Sends the credential with every request, so the server stores no token. Default: false."""
    revoke_on_close: bool | None
    """Revokes the login's token when the client is closed. A token that you supply stays valid, and so does that of an Agent or
    Proxy that replaces the client's. Default: false."""
    keep_token_alive: bool | None
    """Logs in immediately, and renews the token in the background even if the client is idle. Default: false."""
    namespace: str | None
    """The namespace: ASCII names separated by slashes. Default: the root namespace."""
    consistency: str | None
    """With `leader`, a read sees the completed changes of all clients. With `session`, standbys serve reads, which see at least
    what this client has changed or seen. Default: leader."""
    headers: Mapping[str, str] | None
    """Headers for a gateway in front of the nodes, such as Cloudflare Access. They are treated as credentials, and sent only to
    the configured addresses."""
    tls_server_name: str | None
    """The name to expect in the nodes' certificates. Default: the URL's host."""
    proxy: str | None
    """An HTTP proxy: `http://host:port` or `http://user:password@host:port`."""
    ca_pem: str | None
    """The private CA as PEM text, instead of `ca_path`."""
    ca_path: str | PathLike[str] | None
    """The private CA: a file or directory. Default: the system's CAs."""
    client_certificate_pem: str | None
    """The client certificate, optionally with its key before or after it."""
    client_key_pem: str | None
    """The client certificate's key. Default: the key in the certificate's PEM."""
    verify_tls: bool | None
    """Verifies the nodes' certificates. Default: true."""
    timeout: float | timedelta | None
    """The deadline for a whole operation, including login, retries and queueing. The unit is seconds. Default: 30s."""
    pool_size: int | None
    """The number of idle connections kept per node, except in JavaScript, OkHttp and URLSession. Default: the value of
    `max_concurrent`."""
    renewal_threshold: float | timedelta | None
    """How long before expiry a login's token is renewed, capped at a third of its lease. A token that you supply is renewed
    halfway through its lease instead. With 0, a supplied token is never renewed. The unit is seconds. Default: 600s."""
    max_concurrent: int | None
    """The maximum number of concurrent operations. Others queue until their deadline. Default: 50."""
    tenant_id: str | None
    """The tenant ID shown in errors, 1 to 128 bytes. Default: dev."""
    allowed_mounts: Iterable[str] | None
    """The mounts that URIs may use, including nested ones such as `team/kv`. `*`, `sys`, `auth`, `identity` and `cubbyhole` are
    rejected. Default: none, so all URIs are rejected."""
    accept_legacy: bool | None
    """Accepts URIs with double slashes or surrounding whitespace. Default: false."""
    cache_ttl: float | timedelta | None
    """How long a secret is cached, from 1 s to a day. A cached read may miss changes by other clients. The unit is seconds.
    Default: no cache."""
    cache_stale_if_error: float | timedelta | None
    """How long an expired secret may be served while the cluster is unreachable, sealed or without a leader. The maximum is a
    day. The unit is seconds. Default: 0."""
    # End of generated code.


class SecretsApiSettings(TypedDict, total=False):
    """The settings that apply to `via_secrets_api`."""

    provider: str | None
    headers: Mapping[str, str] | None
    tls_server_name: str | None
    proxy: str | None
    ca_pem: str | None
    ca_path: str | PathLike[str] | None
    client_certificate_pem: str | None
    client_key_pem: str | None
    verify_tls: bool | None
    timeout: float | timedelta | None
    pool_size: int | None
    max_concurrent: int | None
    tenant_id: str | None
    allowed_mounts: Iterable[str] | None
    accept_legacy: bool | None


type TokenFunction = Callable[[], str | SecretValue | Awaitable[str | SecretValue]]


class DpopSigner(Protocol):
    """The P-256 key that access tokens are bound to (DPoP, RFC 9449). The private key can stay in a key store."""

    @property
    def public_key(self) -> bytes:
        """The public key, as a DER SubjectPublicKeyInfo or an uncompressed X9.63 point."""

    def sign(self, data: bytes, /) -> bytes | Awaitable[bytes]:
        """Signs `data` with ECDSA and SHA-256. Returns DER, or r and s with 32 bytes each. Calls may be concurrent."""


class MetadataChange(TypedDict, total=False):
    """What to change of a secret's metadata. What isn't named stays as it is."""

    max_versions: int | None
    """How many versions to keep; 0 uses the mount's limit."""
    cas_required: bool | None
    """Whether data writes require a check-and-set parameter."""
    metadata_cas_required: bool | None
    """Whether metadata writes require a check-and-set parameter."""
    delete_version_after: float | timedelta | None
    """Seconds until a version is deleted automatically; 0 uses the mount's setting."""
    custom_metadata: Mapping[str, str | None] | None
    """The application's own keys and values. In a patch, None removes a key."""
    allow_unguarded: bool | None
    """Allows the change on servers without check-and-set for metadata, such as OpenBao before 2.4."""
