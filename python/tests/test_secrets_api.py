"""`via_secrets_api`: its callbacks and settings, against a mock service. tests/parity uses the real one."""

import asyncio
import gc
import json
import subprocess
import sys
import threading
import time
import weakref
from base64 import urlsafe_b64decode
from collections.abc import Iterator
from contextlib import suppress
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature, encode_dss_signature
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from prerequisites import require_packages

from baokit import ERROR_CODES, AsyncClient, BaokitError, Client, SecretsApiSettings, Settings

URI = "openbao+kv2://secret/app/api"
SERVER_TIME = 1_700_000_000
KEY, ES256 = ec.generate_private_key(ec.SECP256R1()), ec.ECDSA(SHA256())
SPKI = KEY.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
POINT = KEY.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


class Service(ThreadingHTTPServer):
    """Records the headers of each read, and rejects the token `expired` and the proofs of `skewed`."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.requests: list[Message] = []


class Handler(BaseHTTPRequestHandler):
    server: Service

    def do_GET(self) -> None:
        self.server.requests.append(self.headers)
        if self.headers["authorization"].endswith(" skewed"):
            return self.reject_proof()
        is_expired = self.headers["authorization"].endswith(" expired")
        self.send_response_only(401 if is_expired else 200)
        self.send_header("content-type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps({"code": "TOKEN_EXPIRED"} if is_expired else {"value": "one", "version": 1}).encode())

    def reject_proof(self) -> None:
        self.send_response_only(401)
        self.send_header("date", self.date_time_string(SERVER_TIME))
        self.send_header("www-authenticate", 'DPoP error="invalid_dpop_proof"')
        self.end_headers()
        self.wfile.write(json.dumps({"code": "AUTHENTICATION_FAILED", "error": "invalid_dpop_proof"}).encode())


@pytest.fixture
def service() -> Iterator[Service]:
    with Service() as service:
        threading.Thread(target=service.serve_forever, args=(0.01,)).start()
        yield service
        service.shutdown()


def signer(sign: object, public_key: object = SPKI) -> Any:  # noqa: ANN401
    return SimpleNamespace(public_key=public_key, sign=sign)


def sign_der(data: bytes) -> bytes:
    return KEY.sign(data, ES256)


async def sign_raw(data: bytes) -> bytes:
    return b"".join(number.to_bytes(32, "big") for number in decode_dss_signature(sign_der(data)))


@pytest.mark.parametrize("key", [signer(sign_der), signer(sign_raw, POINT)], ids=["plain", "async"])
def test_each_request_has_a_valid_proof(service: Service, key: Any) -> None:  # noqa: ANN401
    with Client.via_secrets_api(service.url, iter(["expired", "fresh"]).__next__, dpop_signer=key) as client:
        assert [client.read(URI).expose_str() for _ in range(2)] == ["one", "one"]
    assert [it["authorization"] for it in service.requests] == ["DPoP expired", "DPoP fresh", "DPoP fresh"]
    for headers in service.requests:
        signed, _, signature = headers["dpop"].rpartition(".")
        raw = urlsafe_b64decode(f"{signature}==")
        der = encode_dss_signature(int.from_bytes(raw[:32], "big"), int.from_bytes(raw[32:], "big"))
        KEY.public_key().verify(der, signed.encode(), ES256)


def test_rejected_proof_corrects_the_clock_and_has_its_own_advice(service: Service) -> None:
    with Client.via_secrets_api(service.url, lambda: "skewed", dpop_signer=signer(sign_der)) as client:
        with pytest.raises(BaokitError) as raised:
            client.read(URI)
    claims = json.loads(urlsafe_b64decode(service.requests[-1]["dpop"].split(".")[1] + "=="))
    assert claims["iat"] == pytest.approx(SERVER_TIME, abs=60)
    assert str(raised.value).endswith(raised.value.advice)
    assert raised.value.advice != ERROR_CODES[raised.value.code]["advice"]


def test_async_callbacks_run_on_callers_loop(service: Service) -> None:
    loops = []

    async def token() -> str:
        loops.append(asyncio.get_running_loop())
        return "fresh"

    async def sign(data: bytes) -> bytes:
        loops.append(asyncio.get_running_loop())
        return sign_der(data)

    async def main() -> None:
        async with AsyncClient.via_secrets_api(service.url, token, dpop_signer=signer(sign)) as client:
            await asyncio.gather(*(client.read(URI) for _ in range(3)))
        assert loops == [asyncio.get_running_loop()] * 4

    asyncio.run(main())


@pytest.mark.parametrize("failing", ["token", "signer"])
def test_callback_exception_is_the_cause_for_all_concurrent_calls(service: Service, failing: str) -> None:
    cause = KeyError("canary")

    async def fail(*_: bytes) -> Any:  # noqa: ANN401
        await asyncio.sleep(0.05)
        raise cause

    async def read_concurrently() -> list[object]:
        async with AsyncClient.via_secrets_api(service.url, token, dpop_signer=key) as client:
            return await asyncio.gather(*(client.read(URI) for _ in range(3)), return_exceptions=True)

    token, key = (fail, None) if failing == "token" else (lambda: "fresh", signer(fail))
    with Client.via_secrets_api(service.url, token, dpop_signer=key) as client, pytest.raises(BaokitError) as caught:
        client.write(URI, {"token": "two"})
    for error in [caught.value, *asyncio.run(read_concurrently())]:
        assert isinstance(error, BaokitError)
        assert (error.code, error.__cause__) == ("LOCAL_IO", cause)
        assert "KeyError" in str(error) and "canary" not in str(error)
    assert not service.requests


def test_client_recovers_and_later_errors_have_no_cause(service: Service) -> None:
    tokens: list[str] = []
    with Client.via_secrets_api(service.url, tokens.pop) as client:
        with pytest.raises(BaokitError, match="IndexError"):
            client.read(URI)
        tokens.append("fresh")
        assert client.read(URI).version == 1
        for unsupported in (client.lookup_self, lambda: client.rotate_with(f"{URI}#a"), lambda: next(client.watch(URI))):
            with pytest.raises(BaokitError) as caught:
                unsupported()
            assert (caught.value.code, caught.value.__cause__) == ("NOT_SUPPORTED", None)
    assert [(it["authorization"], it["dpop"]) for it in service.requests] == [("Bearer fresh", None)]


class FailsOnce:
    """A token function that raises on its first call, and tracks a local variable of that call."""

    local: weakref.ref[set[str]] | None = None

    def __call__(self) -> str:
        if self.local:
            return "fresh"
        local = {"canary"}
        self.local = weakref.ref(local)
        raise KeyError

    def is_released(self) -> bool:
        assert self.local
        # The callback's thread may still be exiting.
        for _ in range(200):
            gc.collect()
            if self.local() is None:
                return True
            time.sleep(0.05)
        return False


@pytest.mark.parametrize("step", ["close", "log_out", "read"])
def test_callback_exception_is_released(service: Service, step: str) -> None:
    token = FailsOnce()
    client = Client.via_secrets_api(service.url, token)
    with suppress(BaokitError):
        client.read(URI)
    getattr(client, step)(*([URI] if step == "read" else []))
    assert token.is_released()


def test_cycle_through_a_callback_exception_is_collected(service: Service) -> None:
    def read() -> None:
        client = Client.via_secrets_api(service.url, token)
        try:
            client.read(URI)
        except BaokitError as error:
            assert error.__cause__
            raise error.__cause__ from None

    token = FailsOnce()
    with suppress(KeyError):
        read()
    assert token.is_released()


@pytest.mark.parametrize(("signature", "message"), [("text", "returned str, not bytes"), (b"short", "must be ECDSA")])
def test_invalid_signature_fails_before_sending(service: Service, signature: object, message: str) -> None:
    client = Client.via_secrets_api(service.url, lambda: "fresh", dpop_signer=signer(lambda _: signature))
    with client, pytest.raises(BaokitError, match=message) as caught:
        client.read(URI)
    assert (caught.value.code, service.requests) == ("LOCAL_IO", [])


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"url": "http://crud.example"}, "use https"),
        ({"token": "canary"}, "token must be a function"),
        ({"dpop_signer": KEY}, "dpop_signer.public_key must be bytes"),
        ({"dpop_signer": sign_der}, "dpop_signer must be an object with public_key and sign"),
        ({"dpop_signer": signer(sign_der, b"canary")}, "dpop_signer.public_key.*P-256"),
        ({"timeuot": 1}, "did you mean timeout"),
    ],
)
def test_invalid_arguments_are_rejected(service: Service, arguments: dict[str, Any], message: str) -> None:
    with pytest.raises((BaokitError, TypeError), match=message) as caught:
        Client.via_secrets_api(**{"url": service.url, "token": lambda: "fresh", **arguments})
    assert caught.value.code == "INVALID_SETTING" and "canary" not in str(caught.value)


def test_exactly_the_typed_settings_apply(service: Service) -> None:
    for name in Settings.__annotations__.keys() - {"url", "token"}:
        message = f"{name} must be" if name in SecretsApiSettings.__annotations__ else f"{name} doesn't apply"
        with pytest.raises(TypeError, match=message):
            Client.via_secrets_api(service.url, lambda: "fresh", **{name: object()})
    with Client.via_secrets_api(service.url, lambda: "fresh", timeout=5, allowed_mounts=["secret"]) as client:
        assert (client.settings["timeout"], client.settings["allowed_mounts"]) == (5, ["secret"])


def test_mypy_checks_the_signer(tmp_path: Path) -> None:
    require_packages("mypy")
    program = """
from baokit import AsyncClient
class Signer:
    public_key = b""
    async def sign(self, message: bytes) -> bytes: return message
AsyncClient.via_secrets_api("", lambda: "", dpop_signer=Signer(), timeout=5)
AsyncClient.via_secrets_api("", lambda: "", dpop_signer=Signer().sign)
"""
    command = [sys.executable, "-m", "mypy", "-c", program]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert done.stdout.count("error:") == 1 and done.stdout.startswith("<string>:7:"), done.stdout
