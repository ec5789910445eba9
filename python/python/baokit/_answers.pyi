# Types of what operations and the dev server answer.

from typing import Literal, NamedTuple

from ._baokit import Plaintext, SecretValue

__all__ = ["Change", "DataKey", "KeptValue"]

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

class Request(NamedTuple):
    method: str
    target: str
    headers: list[str]
    status: int
