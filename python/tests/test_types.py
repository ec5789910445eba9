"""The types that baokit ships fit what it has, and mypy takes a program in strict mode."""

import ast
import subprocess
import sys
from pathlib import Path

import pytest
from prerequisites import require_packages
from test_readme import PROGRAMS as README_PROGRAMS

import baokit
import baokit.sys
import baokit.testing
from baokit import _answers, _baokit, _errors, _uris

PROGRAM = '''
import asyncio
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import TypedDict
from typing_extensions import Unpack
from baokit import AsyncClient, BaokitError, Client, Outcome, Secret, SecretUri, Settings, Span, resolve_references
from baokit.opentelemetry import instrument
from baokit.sys import Role
from baokit.testing import DevServer

class Typed(TypedDict):
    user: str

@dataclass
class Plain:
    user: str

def connect(env: dict[str, str], **settings: Unpack[Settings]) -> Client:
    return Client.from_env(env, **settings)

async def login() -> tuple[str, dict[str, str]]:
    return "auth/gcp/login", {"role": "app"}

def resolved(client: Client) -> dict[str, str]:
    return resolve_references({"a": "b"}, client=client, literal=["a"])

def logins() -> list[Client]:
    return [Client(login=login), connect({}, login=lambda: ("auth/gcp/login", {})), Client(jwt=lambda: "a.b.c", auth_role="app")]

class Printer:
    def on_end(self, span: Span, outcome: Outcome) -> None:
        print(span.name, outcome.duration + 1)

def observed(client: Client) -> AsyncClient:
    client.observe(Printer())
    print(client.stats().attempts + 1)
    return instrument(AsyncClient(), include_paths=True)

def blocking() -> str:
    with DevServer() as server, connect(server.env, timeout=timedelta(seconds=5), ca_path=Path("ca.pem")) as client:
        old, version = client.write(SecretUri.parse("openbao+kv2://secret/a"), {"b": "c", "d": [1, None]})
        secret: Secret = client.read("openbao+kv2://secret/a#b")
        for value in (Typed(user="app"), Plain("app")):
            client.patch("openbao+kv2://secret/a", value)
        for uri in client.search("openbao+kv2://secret/", "a"):
            print(uri.path, next(client.watch(uri, every=timedelta(seconds=5))).version)
        client.kv2("secret").patch_metadata("a", max_versions=5, custom_metadata={"owner": None})
        role: Role = client.sys.app_role("approle").role("app")
        client.sys.app_role("approle").put_role("app", role._replace(token_ttl=role.token_ttl + 1))
        if client.sys.at(server.url).health().sealed and client.sys.mounts()["secret/"].kind:
            client.sys.unseal(client.sys.init(3, 2).shares[0])
        return secret.expose_str() + str(version + client.versions("openbao+kv2://secret/a").current_version)

async def main() -> None:
    async with AsyncClient(url="http://127.0.0.1:1", token="t", allowed_mounts=["secret"]) as client:
        try:
            await asyncio.gather(client.read("openbao+kv2://secret/a"), client.kv2("secret").read("a", version=1))
            print((await client.sys.health()).version, (await client.sys.raft.configuration()).index + 1)
            async for version in client.watch("openbao+kv2://secret/a"):
                print(version.is_deleted)
        except BaokitError as error:
            print(error.code.lower(), error.tries + 1, error.code == "SECRET_NOT_FOUND")
    client.close()
    await client.close()

def is_current(client: Client) -> bool:
    return client.read("x") == "right" and client.transit("x").decrypt("y") != b"wrong"
'''
WRONG = '''
from baokit import Client
Client(url=1)
Client(tokn="x")
Client().read(1).expose()
Client().write("x", object())
from baokit import DevServer
from baokit import BaokitError
BaokitError().code == "SECRET_NOT_FUOND"
Client("http://127.0.0.1:1")
Client().read("x")["token"]
Client().send("GET", "x") == "right"
Client().observe(print)
'''


@pytest.mark.parametrize("module", [_answers, _errors, _uris])
def test_the_stubs_name_what_there_is(module):
    stub = Path(baokit.__file__).with_name(f"{module.__name__.split('.')[1]}.pyi")
    defined = (ast.ClassDef, ast.FunctionDef)
    classes = {node.name: node for node in ast.parse(stub.read_text()).body if isinstance(node, defined)}
    typed_only = {"ErrorCode", "metadata"}
    names = {name for name in module.__all__ if not name.startswith("_")}
    if module is _answers:
        names.add("Request")
    assert set(names) - {"ERROR_CODES"} == set(classes) - typed_only
    for name, node in classes.items():
        if name in typed_only or isinstance(node, ast.FunctionDef) or issubclass(getattr(module, name), (Exception, tuple, str)):
            continue
        public = {it for it in dir(getattr(module, name)) if not it.startswith("_")}
        assert public == {it.name for it in node.body if isinstance(it, ast.FunctionDef) and it.name[0] != "_"}, name
    for name in names:
        if module is _answers:
            assert [it.target.id for it in classes[name].body if isinstance(it, ast.AnnAssign)] == list(getattr(module, name)._fields)


def test_editors_show_the_text_of_help():
    """Editors take docstrings from the stub, which repeats those of the Rust half."""
    def compare(node, it, name):
        assert (ast.get_docstring(node) or "").split() == (it.__doc__ or "").split(), name

    for node in ast.parse(Path(_baokit.__file__).with_name("_baokit.pyi").read_text()).body:
        if not isinstance(node, (ast.ClassDef, ast.FunctionDef)):
            continue
        it = getattr(_baokit, node.name)
        compare(node, it, node.name)
        for member in node.body if isinstance(node, ast.ClassDef) else ():
            if isinstance(member, (ast.FunctionDef, ast.AsyncFunctionDef)) and not member.name.startswith("_"):
                compare(member, getattr(it, member.name), f"{node.name}.{member.name}")


def test_the_dev_server_is_in_testing_only():
    assert baokit.testing.__all__ == ["DevServer", "Request"]
    for name in baokit.testing.__all__:
        assert name not in baokit.__all__ and not hasattr(baokit, name)


def test_the_package_says_that_it_is_typed():
    assert Path(baokit.__file__).with_name("py.typed").exists()


def test_mypy_takes_a_program(tmp_path):
    require_packages("mypy")
    (tmp_path / "good.py").write_text(PROGRAM)
    (tmp_path / "wrong.py").write_text(WRONG)

    readme = [tmp_path / f"readme_{index}.py" for index in range(len(README_PROGRAMS))]
    for file, program in zip(readme, README_PROGRAMS):
        file.write_text(program)

    def mypy(*names):
        command = [sys.executable, "-m", "mypy", "--strict", "--no-color-output", "--cache-dir", tmp_path / "c", *names]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120)

    good, wrong = mypy("good.py", *readme), mypy("wrong.py")
    assert good.returncode == 0, good.stdout
    assert wrong.stdout.count("error:") == 11, wrong.stdout


def test_stubtest_takes_the_stubs():
    """It compares names, arguments and defaults with those of the library."""
    require_packages("mypy")
    program = [sys.executable, "-m", "mypy.stubtest", "baokit._baokit", "baokit.sys"]
    done = subprocess.run(program, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout


def test_everything_public_has_a_docstring():
    for name in baokit.__all__:
        it = getattr(baokit, name)
        if isinstance(it, type):
            assert it.__doc__, name
            for key, member in vars(it).items():
                if callable(member) and not key.startswith("_"):
                    assert member.__doc__, f"{name}.{key}"
