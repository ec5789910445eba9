"""The pytest plugin: the fixture `baokit_server`."""

import sys

import pytest


@pytest.fixture
def baokit_server():
    """A running baokit.testing.DevServer, new for each test. A shared client that uses it is reset afterwards."""
    # Imported late: this file is loaded in every run of pytest, also where nobody uses baokit.
    from .testing import DevServer

    with DevServer() as server:
        url = server.url
        yield server
        shared = sys.modules.get("baokit._shared")
        if shared and shared.current.needs_reset_after(url):
            shared.set_shared_client(None)
