"""User-defined classes as values, and calls that are never awaited."""

import asyncio
import gc
import os
import subprocess
import sys
from collections import UserDict
from dataclasses import dataclass
from types import MappingProxyType, ModuleType
from typing import Any, TypedDict

import pytest

from baokit import AsyncClient, BaokitError, Client
from baokit.testing import DevServer

URI = "openbao+kv2://secret/app"


class Typed(TypedDict):
    user: str


@dataclass
class Plain:
    user: str


class Password:
    """Mimics pydantic's SecretStr, which prints as asterisks."""

    def get_secret_value(self) -> str:
        return "app"


class Model:
    """Mimics a pydantic model."""

    def model_dump(self) -> dict[str, object]:
        return {"user": Password()}


@pytest.mark.parametrize(
    "value",
    [Typed(user="app"), Plain("app"), MappingProxyType({"user": "app"}), UserDict(user="app"), Model()],
    ids=lambda value: type(value).__name__,
)
def test_dataclasses_mappings_and_models_are_written_as_objects(client: Client, value: object) -> None:
    client.write(URI, value)  # type: ignore[arg-type]
    client.patch(URI, {"nested": [value]})  # type: ignore[dict-item]
    assert client.read(URI).expose() == {"user": "app", "nested": [{"user": "app"}]}


@pytest.mark.parametrize("value", [Plain, Model, {"a": {Plain}}])
def test_class_objects_are_rejected(client: Client, value: object) -> None:
    with pytest.raises(TypeError, match=r"^value.* must be"):
        client.write(URI, value)  # type: ignore[arg-type]


def test_never_awaited_warning_names_method() -> None:
    client = AsyncClient(url="http://127.0.0.1:1", token="t", allowed_mounts=["secret"])
    calls = {
        "AsyncClient.read": lambda: client.read(URI),
        "AsyncKv2.write": lambda: client.kv2("secret").write("app", {}),
        "AsyncWatch.__anext__": lambda: client.watch(URI).__anext__(),
    }
    for name, call in calls.items():
        with pytest.warns(RuntimeWarning, match=f"coroutine '{name}' was never awaited"):
            call()
            gc.collect()


def test_call_works_while_another_thread_imports_trio(baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "trio", ModuleType("trio"))
    client = AsyncClient(url=baokit_server.url, token="root", allowed_mounts=["secret"])
    assert asyncio.run(client.lookup_self()).policies == ["root"]


WRITE_CYCLES = """
import threading
from baokit import Client

def write():
    items, mapping = [], {}
    items.append(items)
    mapping["key"] = mapping
    client = Client.from_env({"OPENBAO_URL": "http://127.0.0.1:1", "OPENBAO_TOKEN": "unused"}, allowed_mounts=["secret"])
    for value in (items, mapping):
        try:
            client.write("openbao+kv2://secret/app#key", value)
        except ValueError as error:
            print(error.code)

threading.stack_size(128 * 1024)
threading.Thread(target=write).start()
"""


def test_value_that_contains_itself_does_not_overflow_a_small_stack() -> None:
    result = subprocess.run([sys.executable, "-c", WRITE_CYCLES], capture_output=True, text=True, timeout=60, check=False)
    assert (result.returncode, result.stdout.split()) == (0, ["INVALID_VALUE"] * 2), result.stderr


WRITE_REPEATED = """
import resource, sys
from baokit import AsyncClient, BaokitError, Client

client, uri, large = Client.from_env(), "openbao+kv2://secret/app", "x" * 1_000_000
client.write(uri, {"key": large})
secret = client.read(uri)
value = {"key": eval(sys.argv[1])}
resource.setrlimit(resource.RLIMIT_DATA, (2**31, 2**31))
for call in (client.write, AsyncClient.from_env().patch):
    try:
        call(uri, value)
    except BaokitError as error:
        print(error.code)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="other systems don't enforce RLIMIT_DATA")
@pytest.mark.parametrize("value", ["[large] * 5000", "[{large: 0}] * 5000", "[secret] * 5000", "[[0] * 100_000] * 5000"])
def test_value_with_repeated_parts_is_refused_at_the_size_limit(value: str, baokit_server: DevServer) -> None:
    command = [sys.executable, "-c", WRITE_REPEATED, value]
    done = subprocess.run(command, env=os.environ | baokit_server.env, capture_output=True, text=True, timeout=120, check=False)
    assert (done.returncode, done.stdout.split()) == (0, ["VALUE_TOO_LARGE"] * 2), done.stderr


def test_formatted_secret_is_refused(client: Client) -> None:
    client.write(f"{URI}#password", "canary")
    secret = client.read(f"{URI}#password")
    client.write(f"{URI}#url", f"postgres://app:{secret.expose_str()}@db")
    for call in (client.write, client.patch, client.rotate):
        with pytest.raises(BaokitError, match=r"INVALID_VALUE.*redacted") as raised:
            call(f"{URI}#url", f"postgres://app:{secret}@db")
        assert "canary" not in str(raised.value)
    assert client.read(f"{URI}#url").expose() == "postgres://app:canary@db"


def test_length_as_the_value_of_a_rotation_is_refused(client: Client) -> None:
    client.write(f"{URI}#token", "canary")
    client.rotate_with(f"{URI}#token", client.rotation(length=40))
    with pytest.raises(BaokitError, match="INVALID_VALUE"):
        client.rotate_with(f"{URI}#token", client.rotation(40))
    assert len(client.read(f"{URI}#token").expose_str()) == 40


@pytest.mark.parametrize("options", [{}, {"must_exist": None}, {"must_exist": True}])
@pytest.mark.parametrize(
    ("uri", "value", "code"),
    [
        (f"{URI}#passwd", "new", "FRAGMENT_NOT_FOUND"),
        (f"{URI}-typo#password", "new", "SECRET_NOT_FOUND"),
        (f"{URI}#password", None, "INVALID_VALUE"),
        (f"{URI}#password", "", "INVALID_VALUE"),
        (f"{URI}#password", {"password": "new"}, "INVALID_VALUE"),
        (URI, {"password": "new"}, "INVALID_VALUE"),
    ],
)
def test_rotation_needs_must_exist_false_to_create_or_reshape(
    client: Client, options: dict[str, Any], uri: str, value: dict[str, str] | str | None, code: str
) -> None:
    client.write(URI, {"user": "app", "password": "old"})
    with pytest.raises(BaokitError, match=code):
        client.rotate(uri, value, **options)
    assert client.read(URI).version == 1
    client.rotate(uri, value, must_exist=False)
    assert client.read(uri).expose() == value
