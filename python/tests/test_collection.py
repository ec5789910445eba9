"""A client releases its callbacks when it is closed or unreachable, and not while anything can still call them."""

import asyncio
import gc
import time
import weakref
from collections.abc import Callable
from typing import Any

import pytest
from conftest import app_role
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from baokit import AsyncClient, Client, Span
from baokit.testing import DevServer

URI = "openbao+kv2://secret/app#token"


class Application:
    """Supplies every kind of callback."""

    client: Any
    public_key = ec.generate_private_key(ec.SECP256R1()).public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)

    def __init__(self) -> None:
        self.ended: list[str] = []

    def token(self) -> str:
        return "root"

    def sign(self, data: bytes) -> bytes:
        return bytes(64)

    def on_end(self, span: Span, outcome: object) -> None:
        self.ended.append(span.kind)


def in_cycle(server: DevServer, cls: type[Client] = Client) -> Application:
    application = Application()
    application.client = cls(url=server.url, token=application.token, allowed_mounts=["secret"])
    return application


def is_collected(reference: weakref.ref[Application]) -> bool:
    # A callback's thread or a handle's task may still be ending.
    for _ in range(100):
        gc.collect()
        if reference() is None:
            return True
        time.sleep(0.02)
    return False


def test_unclosed_client_in_a_cycle_is_collected(baokit_server: DevServer) -> None:
    application = in_cycle(baokit_server)
    gc.collect()
    application.client.lookup_self()
    reference = weakref.ref(application)
    del application
    assert is_collected(reference)


@pytest.mark.parametrize(
    ("cls", "create", "use"),
    [
        (Client, lambda client: client.kv2("secret"), lambda kv2: kv2.read("app")),
        (Client, lambda client: client.watch(URI.removesuffix("#token")), next),
        (Client, lambda client: client.keep(URI), lambda kept: kept.current()),
        (AsyncClient, lambda client: client.read(URI), asyncio.run),
        (AsyncClient, lambda client: client.read(URI, timeout=30), asyncio.run),
    ],
    ids=["kv2", "watch", "keep", "call", "call with a timeout"],
)
def test_handle_or_call_keeps_the_callback_alive(
    baokit_server: DevServer, client: Client, cls: type[Client], create: Callable[..., object], use: Callable[..., object]
) -> None:
    client.write(URI, "value")
    application = in_cycle(baokit_server, cls)
    handle, reference = create(application.client), weakref.ref(application)
    del application
    gc.collect()
    assert reference() is not None
    use(handle)
    del handle
    assert is_collected(reference)


@pytest.mark.parametrize("cls", [Client, AsyncClient])
@pytest.mark.parametrize("method", ["close", "log_out"])
def test_closing_releases_all_callbacks(baokit_server: DevServer, cls: type[Client], method: str) -> None:
    application = Application()
    client = cls.via_secrets_api(baokit_server.url, application.token, dpop_signer=application)
    client.observe(application)
    reference = weakref.ref(application)
    del application
    result = getattr(client, method)()
    if asyncio.iscoroutine(result):
        asyncio.run(result)
    assert is_collected(reference)


def test_revocation_is_observed_before_the_release(baokit_server: DevServer) -> None:
    client = AsyncClient(**app_role(baokit_server.url, revoke_on_close=True))
    asyncio.run(client.lookup_self())
    application = Application()
    client.observe(application)
    ended, reference = application.ended, weakref.ref(application)
    del application
    client.close()
    assert is_collected(reference)
    assert "attempt" in ended


def test_call_in_flight_is_observed_to_its_end(baokit_server: DevServer) -> None:
    def close() -> str:
        client.close()
        return "root"

    client, application = Client(url=baokit_server.url, token=close), Application()
    client.observe(application)
    with pytest.raises(Exception, match="CLIENT_CLOSED"):
        client.lookup_self()
    assert "operation" in application.ended
