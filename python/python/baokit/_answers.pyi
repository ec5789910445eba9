# Types of what operations and the dev server answer.

from typing import Literal, NamedTuple

from ._baokit import Plaintext, SecretValue
from ._results import OperationStats

__all__ = ["Change", "DataKey", "KeptValue", "Stats"]

class Change(NamedTuple):
    old_version: int
    new_version: int
    @property
    def created(self) -> Literal["key", "secret"] | None: ...

class DataKey(NamedTuple):
    plaintext: Plaintext
    ciphertext: str

class KeptValue(NamedTuple):
    value: SecretValue
    """username and password for a database role; certificate, ca_chain, private_key, private_key_type, serial_number and
    expiration for a certificate; or the value of a KVv2 secret."""
    generation: int
    """The value's sequence number, starting at 1."""
    reason: Literal["initial", "expiring", "revoked", "rejected", "updated"]
    """Why it replaced the previous value."""
    @property
    def expires_at(self) -> int | None:
        """When the value expires unless it is renewed, in seconds since the Unix epoch; None for a KVv2 secret."""

class Stats(NamedTuple):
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
    """The seconds for which the client's token remains usable. Absent if it doesn't expire, or if its TTL isn't known
    yet."""
    credential_ttls: dict[str, int]
    """The seconds for which kept credentials remain usable: the minimum for each engine, such as database or pki.
    Static roles and KV secrets don't count."""
    @property
    def fallback_reads(self) -> int:
        """The number of reads that went to any node because the leader was unavailable, so that their results may be
        stale. Always 0 with the consistency session."""
    @property
    def stale_cache_hits(self) -> int:
        """The number of cache hits that returned an expired entry, which stale_if_error allows during an outage."""

class Request(NamedTuple):
    method: str
    target: str
    headers: list[str]
    status: int
