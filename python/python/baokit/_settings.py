"""Types of keyword arguments, for programs that pass them on: `def connect(**settings: Unpack[baokit.Settings])`."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from datetime import timedelta
from os import PathLike
from typing import TYPE_CHECKING, Any, Protocol, TypeAlias, TypedDict

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

    from ._baokit import SecretValue

__all__ = ["DpopSigner", "MetadataChange", "SecretsApiSettings", "Settings"]


class Model(Protocol):
    """A model of pydantic."""

    def model_dump(self) -> dict[str, Any]:
        """The model as a dict."""


Json: TypeAlias = "str | int | float | bool | Mapping[str, Json] | Sequence[Json] | None"
"""What JSON can hold: str, int of 64 bits, float, bool, None, and mappings, lists and tuples of these."""

Value: TypeAlias = "Json | SecretValue | Mapping[str, object] | DataclassInstance | Model"
"""The values that can be written. A TypedDict is a Mapping of objects."""


class Settings(TypedDict, total=False):
    """The keyword arguments of a client; docs/settings.md explains each. None means not given."""

    # Generated from core/src/config/table.rs by `WRITE_TABLES=1 cargo test -p baokit-docs`.
    provider: str | None
    url: str | None
    urls: Iterable[str] | None
    token: str | Callable[[], str | SecretValue | Awaitable[str | SecretValue]] | None
    role_id: str | None
    secret_id: str | None
    secret_id_file: str | PathLike[str] | None
    auth_method: str | None
    auth_role: str | None
    auth_mount: str | None
    auth_namespace: str | None
    token_file: str | PathLike[str] | None
    id_token: str | None
    identity: str | None
    identity_audience: str | None
    identity_client_id: str | None
    identity_url: str | None
    aws_region: str | None
    aws_server_id: str | None
    username: str | None
    password: str | None
    password_file: str | PathLike[str] | None
    wrapped_secret_id: str | None
    inline: bool | None
    revoke_on_close: bool | None
    keep_token_alive: bool | None
    namespace: str | None
    consistency: str | None
    tls_server_name: str | None
    proxy: str | None
    ca_pem: str | None
    ca_path: str | PathLike[str] | None
    client_certificate_pem: str | None
    client_key_pem: str | None
    verify_tls: bool | None
    timeout: float | timedelta | None
    pool_size: int | None
    renewal_threshold: float | timedelta | None
    max_concurrent: int | None
    tenant_id: str | None
    allowed_mounts: Iterable[str] | None
    accept_legacy: bool | None
    cache_ttl: float | timedelta | None
    cache_stale_if_error: float | timedelta | None
    # End of generated code.


class SecretsApiSettings(TypedDict, total=False):
    """The settings that apply to `via_secrets_api`."""

    provider: str | None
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


TokenFunction: TypeAlias = "Callable[[], str | SecretValue | Awaitable[str | SecretValue]]"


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
    cas_required: bool | None
    metadata_cas_required: bool | None
    delete_version_after: float | timedelta | None
    custom_metadata: Mapping[str, str | None] | None
    allow_unguarded: bool | None
