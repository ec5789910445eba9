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
from types import MappingProxyType
from baokit import BaokitError, Client

class Saver:
    def __init__(self):
        self.client = Client.from_env()

    def __del__(self, Client=Client, BaokitError=BaokitError, mapping=MappingProxyType, limit=timedelta(seconds=30)):
        uri, client = "openbao+kv2://secret/app", self.client
        old, new = client.write(uri, {"token": "first"}, timeout=limit)
        print(old, new, client.patch(uri, mapping({"token": "saved"})).new_version)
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


@pytest.mark.parametrize("owner", OWNERS)
def test_calls_in_del_return_their_results(owner: str, baokit_server: DevServer, client: Client) -> None:
    command = [sys.executable, "-c", PROGRAM + OWNERS[owner]]
    done = subprocess.run(command, env=os.environ | baokit_server.env, capture_output=True, text=True, timeout=60, check=False)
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
    command = [sys.executable, "-c", LATE_WRITE]
    done = subprocess.run(command, env=os.environ | baokit_server.env, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "1\n", "")
