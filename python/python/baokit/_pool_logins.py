"""Decides which credential a connection pool uses. docs/guide/database.md has the rules, which all languages share."""

from __future__ import annotations

import math
import threading
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from . import BaokitError

if TYPE_CHECKING:
    from . import AsyncKept, Kept, KeptValue

# How long a new user may take to reach a replica, in seconds.
_REPLICATION_LIMIT = 5
# The least time between two attempts of a new user while the previous one works.
_PROBE_INTERVAL = 1
# How long before its expiry a replaced user is no longer used.
_EXPIRY_MARGIN = 1


@dataclass(eq=False)
class Login:
    """One generation of the credential. Times are on the monotonic clock."""

    value: KeptValue
    # Until then, a rejection may only mean that the user hasn't been replicated.
    pending_until: float
    attempted_at: float = -math.inf

    def parameters(self) -> dict[str, str]:
        fields = self.value.value.expose()
        if not (isinstance(fields, dict) and fields.keys() >= {"username", "password"}):
            raise ValueError("the kept value has no username and password: keep a database role, or a secret with these keys")
        return {"user": fields["username"], "password": fields["password"]}


class Logins:
    """The latest credential, and the last one that the database accepted. Threads may share it."""

    def __init__(self, kept: Kept | AsyncKept) -> None:
        self._kept = kept
        self._lock = threading.Lock()
        self._latest: Login | None = None
        self._accepted: Login | None = None

    def update(self) -> None:
        """Reads the handle. While its value is expired, the last one stays in use, since it may still work."""
        try:
            value = self._kept.current()
        except BaokitError as error:
            if error.code != "CREDENTIAL_EXPIRED":
                raise
            return
        with self._lock:
            if self._latest is None or value.generation > self._latest.value.generation:
                self._latest = Login(value, time.monotonic() + _REPLICATION_LIMIT)
            elif value.generation == self._latest.value.generation:
                self._latest.value = value

    def choose(self) -> Login | None:
        """Returns the credential for the next login, or `None` if there has never been one."""
        return self.probe() or self._previous() or self._latest

    def probe(self) -> Login | None:
        """Returns the new credential if the previous one is still in use, and another attempt is due."""
        with self._lock:
            if not (self._latest and self._previous()) or time.monotonic() < self._latest.attempted_at + _PROBE_INTERVAL:
                return None
            self._latest.attempted_at = time.monotonic()
            return self._latest

    def accept(self, login: Login) -> None:
        with self._lock:
            login.pending_until = -math.inf
            if self._accepted is None or login.value.generation > self._accepted.value.generation:
                self._accepted = login

    def reject(self, login: Login) -> Literal["retry", "wait", "refresh"]:
        """Records a rejected login, and returns what to do before the next."""
        self.update()
        with self._lock:
            login.attempted_at = time.monotonic()
            if self._latest and login is self._accepted:
                # The user was revoked, and probably its successor too.
                self._accepted, self._latest.pending_until = None, -math.inf
            if login is not self._latest or self._previous():
                return "retry"
            return "wait" if time.monotonic() < login.pending_until else "refresh"

    def is_retired(self, generation: int) -> bool:
        """Returns `True` if connections of this generation must be closed."""
        oldest = self._previous() or self._latest
        return oldest is not None and generation < oldest.value.generation

    def _previous(self) -> Login | None:
        """Returns the replaced credential that serves until the latest can log in."""
        accepted = self._accepted
        if accepted is None or accepted is self._latest:
            return None
        return accepted if time.time() + _EXPIRY_MARGIN < (accepted.value.expires_at or math.inf) else None
