"""Replicas that hold a secret or a database user in memory. The first `read` logs in and fetches it."""

import time
from contextlib import suppress

import requests
from replicas import URI, Hvac, variables

from baokit import Client, Kept


class BaokitCache:
    def __init__(self, url: str, ttl: float) -> None:
        self._client = Client.from_env(variables(url), cache_ttl=ttl, cache_stale_if_error=600)

    def read(self) -> None:
        self._client.read(URI)


class BaokitKept:
    """Keeps the value at `uri`, so only the background task sends requests."""

    def __init__(self, url: str, uri: str, *, timeout: float | None = None) -> None:
        self._client = Client.from_env(variables(url, mounts="secret,openbao+database:database"), timeout=timeout)
        self._uri = uri
        self._kept: Kept | None = None
        self.usernames: list[str] = []
        """The database users that it has held, oldest first."""

    def read(self) -> None:
        if self._kept is None:
            self._kept = self._client.keep(self._uri)
        username = self._kept.current().value.expose().get("username")
        if username and username not in self.usernames:
            self.usernames.append(username)


class HvacCache(Hvac):
    """Reads the secret again after `ttl`. If that times out, it uses the old value for another `ttl`."""

    def __init__(self, url: str, ttl: float, *, timeout: float = 30) -> None:
        super().__init__(url, timeout=timeout)
        self._ttl = ttl
        self._due: float | None = None

    def read(self) -> None:
        if self._due is None:
            super().read()
        elif time.monotonic() < self._due:
            return
        else:
            with suppress(requests.Timeout):
                super().read()
        self._due = time.monotonic() + self._ttl


class HvacUser(Hvac):
    """Renews a database user when a third of its TTL is left, as `keep` does. After a failure, it creates another."""

    def __init__(self, url: str) -> None:
        super().__init__(url)
        self.usernames: list[str] = []
        self._lease_id = ""
        self._due = 0.0

    def read(self) -> None:
        if time.monotonic() < self._due:
            return
        self._log_in()
        lease_id, self._lease_id = self._lease_id, ""
        if lease_id:
            lease = self._client.sys.renew_lease(lease_id)
        else:
            lease = self._client.secrets.database.generate_credentials("app")
            self.usernames.append(lease["data"]["username"])
        self._lease_id = lease["lease_id"]
        self._due = time.monotonic() + lease["lease_duration"] * 2 / 3
