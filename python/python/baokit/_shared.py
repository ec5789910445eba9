"""What `baokit.crudservice` and `baokit.asgi` share: clients, so that a process logs in once, and used tokens."""

import itertools
import os
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from weakref import WeakKeyDictionary

from . import AsyncClient
from ._baokit import _Checks, _UsedTokens
from ._environment import ClientVariables, Snapshot, changed_error
from ._frames import clears_frames

# The most clients and warnings that are remembered. Variables with short-lived tokens would add them without end.
_CAPACITY = 4096
_generations = itertools.count()


class Sharing:
    """What is shared between two calls of `set_shared_client`."""

    def __init__(self, supplied: AsyncClient | None) -> None:
        self.supplied = supplied
        self.process = os.getpid()
        self.generation = next(_generations)
        self._shared_checks = _Checks({})
        # By a digest of their variables. After a fork, each of them opens its own connections and keeps its observer.
        self._clients: dict[bytes, AsyncClient] = {}
        # With the checks that `os.environ` had. A mapping with other checks may have created the client earlier.
        self._from_environ: WeakKeyDictionary[AsyncClient, _Checks] = WeakKeyDictionary()
        self._seen: set[object] = set()
        # These are by process ID: a forked child may have other variables, and must not inherit a held lock.
        self._first: dict[int, AsyncClient] = {}
        self._checks: dict[int, _Checks] = {}
        self._locks: dict[int, threading.RLock] = {}
        self._used_tokens: dict[int, _UsedTokens] = {}

    def client(self) -> AsyncClient:
        """Returns the supplied client, or that of the variables at this process's first call."""
        process = os.getpid()
        if process not in self._first:
            for inherited in [] if self.supplied else list(self._first.values()):
                if name := _Checks.of(inherited).for_client(inherited).tenant_changed_in(_Checks(os.environ)):
                    raise changed_error(name)
            self._first.setdefault(process, self.client_for_environment())
        return self._first[process]

    def client_for_environment(self) -> AsyncClient:
        """Returns the supplied client, or that of the current variables."""
        if self.supplied:
            return self.supplied
        client = self._find_or_create(ClientVariables().digest, None)
        self._from_environ.setdefault(client, _Checks(os.environ))
        return client

    def client_for(self, env: Snapshot) -> AsyncClient:
        """Returns one client for all mappings with the same client settings."""
        return self._find_or_create(env.client_digest, env)

    def _find_or_create(self, digest: bytes, env: Mapping[str, str] | None) -> AsyncClient:
        # A surplus client can't be discarded instead: with keep_token_alive, it starts logging in immediately.
        with self._locks.setdefault(os.getpid(), threading.RLock()):
            # Insert it again, so that the least recently used client comes first.
            client = self._clients.pop(digest) if digest in self._clients else AsyncClient.from_env(env)
            self._clients[digest] = client
            if len(self._clients) > _CAPACITY:
                del self._clients[next(iter(self._clients))]
            return client

    def has_created(self, client: AsyncClient) -> bool:
        """Returns `True` if `client` is the default for `os.environ`, now or earlier."""
        return client in self._from_environ

    def checks_of(self, client: AsyncClient) -> _Checks:
        """Returns the checks of the variables that the application got `client` for."""
        return self._from_environ.get(client) or _Checks.of(client)

    def require_enforced(self, checks: _Checks) -> None:
        """Fails if the checks of `os.environ` lack one that is enforced for the shared client, or was before a fork."""
        inherited = [it for process, it in list(self._checks.items()) if process != os.getpid()]
        for enforced in (self._shared_checks, *inherited):
            if name := enforced.missing_in(checks):
                raise changed_error(name)

    def note_enforced(self, client: AsyncClient, checks: _Checks) -> None:
        """Records that the checks of `os.environ` are enforced for `client`."""
        self._checks[os.getpid()] = checks
        if client is self.supplied or self.has_created(client):
            self._shared_checks = checks

    def used_tokens(self) -> _UsedTokens:
        """Returns this process's used tokens. They outlive clients, so that a new client accepts none of them again."""
        return self._used_tokens.setdefault(os.getpid(), _UsedTokens())

    def is_first(self, subject: object) -> bool:
        """Returns `True` the first time that it is called with `subject`."""
        if subject in self._seen:
            return False
        if len(self._seen) >= _CAPACITY:
            self._seen.clear()
        self._seen.add(subject)
        return True


current = Sharing(None)


@clears_frames
def shared_client() -> AsyncClient:
    """Returns the client of `SecretsApi.from_env()` and of the objects that have none of their own.

    Unless one was set, it is created from the environment. For traces and metrics, call `instrument(shared_client())` once.
    Threads and event loops may share it. In a forked child it logs in again, and keeps its observer.
    """
    return current.client()


@clears_frames
def set_shared_client(client: AsyncClient | None) -> None:
    """Replaces the shared client, also for existing objects. With `None`, the next call creates one from the environment.

    The previous client isn't closed. The access checks read their variables again, and forget the permits and used tokens
    that they hold in memory, so call this at startup or between tests.
    """
    global current
    if client is not None and not isinstance(client, AsyncClient):
        raise TypeError(f"the shared client must be a baokit.AsyncClient or None, not {type(client).__name__}")
    current = Sharing(client)


@contextmanager
def separate_sharing() -> Iterator[None]:
    """Gives a test its own shared client, from the variables at its first call, and then restores the previous one."""
    global current
    previous, current = current, Sharing(None)
    try:
        yield
    finally:
        current = previous
