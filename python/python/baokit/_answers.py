"""The hand-written result tuples. _results.py has those that are generated from core's structs."""

from collections import namedtuple

__all__ = ["Change", "DataKey", "KeptValue", "Stats"]


class Change(namedtuple("Change", "old_version new_version")):
    """The versions before (0 if there was none) and after a write or rotation: `old, new = client.write(…)`.

    The attribute `created` is "key" or "secret" if the change created one, None if it replaced a value. Check it after a
    rotation: if the key was misspelt, the old value is still in use.
    """

    __module__ = "baokit"
    created = None

    def __new__(cls, old_version, new_version, created=None):
        change = super().__new__(cls, old_version, new_version)
        change.created = created
        return change

    def __repr__(self):
        created = f", created={self.created!r}" if self.created else ""
        return f"Change(old_version={self.old_version}, new_version={self.new_version}{created})"


class DataKey(namedtuple("DataKey", "plaintext ciphertext")):
    """A new random key. Store its ciphertext; Transit.decrypt returns the plaintext again."""

    __slots__ = ()
    __module__ = "baokit"


class KeptValue(namedtuple("KeptValue", "value generation reason")):
    """One value of a credential that the client keeps valid: `value, generation, reason = kept.current()`.

    The attribute `expires_at` is when the value expires unless it is renewed, in seconds since the Unix epoch, or None for a
    KVv2 secret. A renewal postpones it without starting a new generation.
    """

    __module__ = "baokit"
    expires_at = None

    def __new__(cls, value, generation, reason, expires_at=None):
        kept = super().__new__(cls, value, generation, reason)
        kept.expires_at = expires_at
        return kept

    def _replace(self, /, **changes):
        return type(self)(**{**self._asdict(), "expires_at": self.expires_at, **changes})

    __replace__ = _replace

    def __repr__(self):
        return f"{super().__repr__()[:-1]}, expires_at={self.expires_at})"


class Stats(namedtuple("Stats", "operations attempts failovers cache_hits token_ttl credential_ttls")):
    """What a client has done since it was created, and how long its credentials remain valid.

    Two attributes count reads that may be stale. `fallback_reads` went to any node because the leader was unavailable, and
    `stale_cache_hits` returned an expired cache entry.
    """

    __module__ = "baokit"
    fallback_reads = 0
    stale_cache_hits = 0

    def __new__(cls, *fields, fallback_reads=0, stale_cache_hits=0, **named_fields):
        stats = super().__new__(cls, *fields, **named_fields)
        stats.fallback_reads = fallback_reads
        stats.stale_cache_hits = stale_cache_hits
        return stats

    def _replace(self, /, **changes):
        return type(self)(**{**self._asdict(), **vars(self), **changes})

    __replace__ = _replace

    def __repr__(self):
        return f"{super().__repr__()[:-1]}, fallback_reads={self.fallback_reads}, stale_cache_hits={self.stale_cache_hits})"


class Request(namedtuple("Request", "method target headers status")):
    """A request to the dev server: its method, path with query, names of headers, and the answer's status."""

    __slots__ = ()
    __module__ = "baokit.testing"

    def __repr__(self):
        return f"Request({self.method} {self.target} -> {self.status})"
