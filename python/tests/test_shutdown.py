"""Calls from `__del__` during interpreter shutdown, when `import` no longer works."""

import os
import subprocess
import sys

import pytest

from baokit import Client
from baokit.testing import DevServer

URI = "openbao+kv2://secret/app"
PROGRAM = """
from datetime import timedelta
from baokit import BaokitError, Client

class Saver:
    def __init__(self):
        self.client = Client.from_env()

    def __del__(self, Client=Client, BaokitError=BaokitError, limit=timedelta(seconds=30)):
        uri, client = "openbao+kv2://secret/app", self.client
        old, new = client.write(uri, {"token": "first"}, timeout=limit)
        print(old, new, client.patch(uri, {"token": "saved"}).new_version)
        print(*client.list("openbao+kv2://secret/"), *client.search("openbao+kv2://secret/", "app"))
        print(Client.from_env().versions(uri).current_version, client.sys.seal_status().sealed)
        try:
            client.read(uri + "-missing")
        except BaokitError as error:
            print(error.code)
"""
OWNERS = {
    "global": "saver = Saver()",
    "after a call": "import logging; saver = Saver(); saver.client.lookup_self()",
    "cycle": "saver = Saver(); saver.itself = saver",
    # Saved modules that kept typing's cache alive would keep `__del__` from running at all.
    "class in the cache of typing": "import typing; typing.Annotated[Saver, 1]; saver = Saver()",
}


def run(program: str, server: DevServer) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", program]
    return subprocess.run(command, env=os.environ | server.env, capture_output=True, text=True, timeout=60, check=False)


@pytest.mark.parametrize("owner", OWNERS)
def test_calls_in_del_return_their_results(owner: str, baokit_server: DevServer, client: Client) -> None:
    done = run(PROGRAM + OWNERS[owner], baokit_server)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.splitlines() == ["0 1 2", f"app {URI}", "2 False", "SECRET_NOT_FOUND"]
    assert client.read(URI).expose() == {"token": "saved"}


# A module that is still referenced is cleared last, after baokit's.
LATE_WRITE = """
import sys
from baokit import Client

class Saver:
    client = Client.from_env()

    def __del__(self):
        print(self.client.write("openbao+kv2://secret/app", {"token": "saved"}).new_version)

sys.main, saver = sys.modules[__name__], Saver()
"""


def test_write_in_del_works_after_the_modules_are_cleared(baokit_server: DevServer) -> None:
    done = run(LATE_WRITE, baokit_server)
    assert (done.returncode, done.stdout, done.stderr) == (0, "1\n", "")


# Exit hooks run in reverse order, so this one runs after baokit's.
LOADED_AT_EXIT = """
import atexit, sys
atexit.register(lambda: print(*sys.modules.keys() - before))
import baokit
{}
before = set(sys.modules)
"""


def test_exit_loads_no_module_without_a_client(baokit_server: DevServer) -> None:
    assert run(LOADED_AT_EXIT.format(""), baokit_server).stdout == "\n"


def test_exit_loads_only_the_classes_of_results(baokit_server: DevServer) -> None:
    loaded = run(LOADED_AT_EXIT.format("baokit.Client.from_env()"), baokit_server).stdout.split()
    assert "baokit._dataclasses" in loaded
    assert not {"baokit._values", "inspect", "logging"} & set(loaded)


FIRST_CLIENT = """
import os
from baokit import Client

class Saver:
    def __del__(self, Client=Client, env=dict(os.environ)):
        print(Client.from_env(env).write("openbao+kv2://secret/app", {"token": "saved"}).new_version)

saver = Saver()
"""


def test_first_client_in_del_fails_before_any_request(baokit_server: DevServer) -> None:
    assert "ImportError" in run(FIRST_CLIENT, baokit_server).stderr
    assert baokit_server.requests == []


MODEL = """
from datetime import date
from pydantic import BaseModel
from baokit import Client

class State(BaseModel):
    day: date

class Saver:
    client, state = Client.from_env(), State(day=date(2027, 1, 1))

    def __del__(self):
        print(self.client.write("openbao+kv2://secret/app", self.state).new_version)

saver = Saver()
"""


def test_first_model_in_del_fails_before_any_request(baokit_server: DevServer) -> None:
    assert "ImportError" in run(MODEL, baokit_server).stderr
    assert baokit_server.requests == []


def test_later_model_is_written_in_del(baokit_server: DevServer, client: Client) -> None:
    done = run(MODEL + f"saver.client.write({URI!r}, saver.state)", baokit_server)
    assert (done.stdout, done.stderr) == ("2\n", "")
    assert client.read(URI).expose() == {"day": "2027-01-01"}
