"""The pytest plugin: the fixture `baokit_server`."""

import os
from contextlib import contextmanager

import pytest


@pytest.fixture
def baokit_server(_baokit_server):
    """A running baokit.testing.DevServer, new for each test. Until the test ends, os.environ and the shared client use it."""
    return _baokit_server


@pytest.fixture
def _baokit_server():
    """The server itself. The hook can't request `baokit_server`, because an override may depend on other fixtures."""
    # Imported late: this file is loaded in every run of pytest, also where nobody uses baokit.
    from ._shared import separate_sharing
    from .testing import DevServer

    with DevServer() as server, _variables_of(server), separate_sharing():
        yield server


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_fixture_setup(fixturedef, request):
    """Starts a test's server before its other function fixtures, whose clients would otherwise use the real server."""
    if fixturedef.scope == "function" and fixturedef.argname != "_baokit_server" and "_baokit_server" in request.fixturenames:
        request.getfixturevalue("_baokit_server")
    return (yield)


@contextmanager
def _variables_of(server):
    """Replaces the variables for a server in `os.environ`, as `baokit dev-server` does, and restores them afterwards."""
    own = server.env

    def replace(variables):
        names = [name for name in os.environ if name in own or server._is_server_variable(name)]
        removed = {name: os.environ.pop(name) for name in names}
        os.environ.update(variables)
        return removed

    original = replace(own)
    try:
        yield
    finally:
        replace(original)
