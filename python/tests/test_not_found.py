"""`is_not_found` and `server_status`, on every kind of error."""

import asyncio
import pickle
from collections.abc import Callable
from functools import partial

import pytest

from baokit import AsyncClient, BaokitError, Client, resolve_references
from baokit._baokit import _Enforcer
from baokit.crudservice import VaultService, set_shared_client
from baokit.testing import DevServer

URI = "openbao+kv2://secret/not-found"


def failure(call: Callable[..., object], *arguments: object) -> tuple[bool, int | None]:
    """Returns both attributes of the call's error, after checking that they survive pickling."""
    with pytest.raises(BaokitError) as caught:
        call(*arguments)
    error, copy = caught.value, pickle.loads(pickle.dumps(caught.value))
    assert (copy.is_not_found, copy.server_status) == (error.is_not_found, error.server_status)
    return error.is_not_found, error.server_status


def test_client_errors_tell_absence_from_other_failures(any_server: str) -> None:
    with Client(url=any_server, token="root", allowed_mounts=["secret"]) as client:
        assert failure(client.read, URI) == (True, 404)
        assert failure(client.request, "GET", "secret/data/not-found") == (False, 404)
        assert failure(client.kv2("no-mount").read, "app") == (False, 404)
        assert failure(client.read, "openbao+kv2://other/app") == (False, None)
        client.write(URI, {"a": "1"})
        assert failure(client.read, f"{URI}#b") == (True, None)
        client.delete(URI)
        assert failure(client.read, URI) == (True, 404)
        assert client.request("GET", "secret/data/not-found").expose()["data"]["data"] is None
        assert list(client.kv2("secret").list("no-folder")) == []
    with Client(url=any_server, token="wrong", allowed_mounts=["secret"]) as client:
        assert failure(client.read, URI) == (False, 403)


def test_service_errors_have_both_attributes(baokit_server: DevServer) -> None:
    set_shared_client(AsyncClient.from_env(baokit_server.env))
    assert failure(asyncio.run, VaultService().get_credentials(URI)) == (True, 404)
    denial = _Enforcer.denial(URI)
    assert (denial.is_not_found, denial.server_status) == (False, None)


def test_references_are_not_found_only_if_every_failure_is(client: Client) -> None:
    resolve = partial(resolve_references, client=client)
    assert failure(resolve, {"A": f"{URI}#a"}) == (True, 404)
    assert not failure(resolve, {"A": f"{URI}#a", "B": "openbao+kv2://other/app#b"})[0]
