"""The Python package on Windows."""

import asyncio
import subprocess
import sys

import pytest

from baokit import AsyncClient, BaokitError, Client
from baokit.asgi import SecretsApi
from baokit.testing import DevServer

URI = "openbao+kv2://secret/python#token"


def test_secret_is_rotated_over_tls(real_server: dict[str, str]) -> None:
    with Client.from_env(real_server) as client:
        client.write(URI, "one")
        assert client.rotate(URI, "twö").new_version == 2
        assert client.read(URI).expose_str() == "twö"


def test_unknown_ca_is_rejected(real_server: dict[str, str]) -> None:
    del real_server["OPENBAO_CACERT"]
    with pytest.raises(BaokitError, match=r"(?i)certificate"), Client.from_env(real_server, timeout=5) as client:
        client.read(URI)


@pytest.mark.parametrize("loop", [asyncio.ProactorEventLoop, asyncio.SelectorEventLoop])
def test_concurrent_reads_finish(baokit_server: DevServer, loop: type[asyncio.AbstractEventLoop]) -> None:
    async def read() -> list[str]:
        async with AsyncClient.from_env(baokit_server.env) as client:
            await client.write(URI, "one")
            values = await asyncio.wait_for(asyncio.gather(*(client.read(URI) for _ in range(50))), 60)
            return [value.expose_str() for value in values]

    assert asyncio.run(read(), loop_factory=loop) == ["one"] * 50


def test_module_runs_the_command() -> None:
    child = [sys.executable, "-c", "raise SystemExit(3010)"]
    command = [sys.executable, "-m", "baokit", "run", "--dev", "--keep-credentials", "--", *child]
    assert subprocess.run(command, timeout=60, check=False).returncode == 3010


def test_file_pointers_are_refused_at_startup(baokit_server: DevServer) -> None:
    env = {**baokit_server.env, "SECRETS_API_REQUIRE_AUTH": "false"}
    SecretsApi.from_env(env)
    with pytest.raises(BaokitError, match=r"FILE_ALLOWED_NAMES.*need Unix") as caught:
        SecretsApi.from_env({**env, "FILE_ALLOWED_NAMES": "db-password"})
    assert caught.value.code == "INVALID_SETTING"
