"""The results that are frozen dataclasses, apart from those of lists."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Literal

from ._baokit import SecretValue
from ._results import OperationStats

__all__ = ["Change", "KeptValue", "Stats"]


@dataclass(frozen=True)
class Change:
    """The versions before and after a write or rotation: `old, new = client.write(…)`."""

    old_version: int
    """The version before the change, or 0 if there was none."""
    new_version: int
    """The version that the change created."""
    created: Literal["key", "secret"] | None = None
    """What the change created, or None if it replaced a value. Check it after a rotation with must_exist=False or through a
    Secrets API: if the key was misspelt, the old value is still in use."""

    def __iter__(self) -> Iterator[int]:
        return iter((self.old_version, self.new_version))


@dataclass(frozen=True)
class KeptValue:
    """One value of a credential that the client keeps valid: `value, generation, reason = kept.current()`."""

    value: SecretValue
    """username and password for a database role; certificate, ca_chain, private_key, private_key_type, serial_number and
    expiration for a certificate; or the value of a KVv2 secret."""
    generation: int
    """The value's sequence number, starting at 1."""
    reason: Literal["initial", "expiring", "revoked", "rejected", "updated"]
    """Why it replaced the previous value."""
    expires_at: int | None = None
    """When the value expires unless it is renewed, in seconds since the Unix epoch; None for a KVv2 secret. A renewal
    postpones it without starting a new generation."""

    def __iter__(self) -> Iterator[Any]:
        return iter((self.value, self.generation, self.reason))


@dataclass(frozen=True)
class Stats:
    """What a client has done since it was created, and how long its credentials remain valid."""

    operations: list[OperationStats]
    """The finished operations, with one entry for each combination of name and error code."""
    attempts: int
    """The number of HTTP requests, including retries and logins."""
    failovers: int
    """How often a node served a request after another attempt of its operation got no response, a redirect or a
    server error."""
    cache_hits: int
    """The number of reads that the cache served."""
    token_ttl: int | None
    """The seconds for which the client's token remains usable. None if it doesn't expire, or if its TTL isn't known yet."""
    credential_ttls: dict[str, int]
    """The seconds for which kept credentials remain usable: the minimum for each engine, such as database or pki.
    Static roles and KV secrets don't count."""
    fallback_reads: int
    """The number of reads that went to any node because the leader was unavailable, so that their results may be
    stale. Always 0 with the consistency session."""
    stale_cache_hits: int
    """The number of cache hits that returned an expired entry, which stale_if_error allows during an outage."""


Change.__module__ = KeptValue.__module__ = Stats.__module__ = "baokit"
