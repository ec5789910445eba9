"""The pytest plugin: the fixture `baokit_server`."""

import os
from contextlib import ExitStack

import pytest

# The environment before a test's function fixtures, and the `ExitStack` that is closed after them.
_BEFORE_FIXTURES = pytest.StashKey()


@pytest.fixture
def baokit_server(_baokit_server):
    """A running baokit.testing.DevServer, new for each test. Until the test ends, os.environ and the shared client use it."""
    return _baokit_server


@pytest.fixture
def _baokit_server(request):
    """The server itself. The hook can't request `baokit_server`, because an override may depend on other fixtures."""
    # Imported late: this file is loaded in every run of pytest, also where nobody uses baokit.
    from ._shared import separate_sharing
    from .testing import DevServer

    environment, cleanup = request.node.stash[_BEFORE_FIXTURES]
    server = cleanup.enter_context(DevServer())
    cleanup.callback(_replace_variables, server, environment)
    _replace_variables(server, server.env)
    cleanup.enter_context(separate_sharing())
    return server


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_fixture_setup(fixturedef, request):
    """Starts a test's server before its other function fixtures, whose clients would otherwise use the real server."""
    if fixturedef.scope == "function":
        _prepare_cleanup(request.node)
        if fixturedef.argname != "_baokit_server" and "_baokit_server" in request.fixturenames:
            request.getfixturevalue("_baokit_server")
    return (yield)


def _prepare_cleanup(item):
    """Saves the environment before a test's first function fixture, and schedules a cleanup after the last one's teardown.

    `getfixturevalue` can start the server after `monkeypatch`, whose teardown may then put the server's URL back.
    """
    if _BEFORE_FIXTURES in item.stash:
        return
    cleanup = ExitStack()
    item.stash[_BEFORE_FIXTURES] = dict(os.environ), cleanup
    # A plugin may run the same item again.
    cleanup.callback(item.stash.__delitem__, _BEFORE_FIXTURES)
    item.addfinalizer(cleanup.close)


def _replace_variables(server, source):
    """Replaces the variables for a server in `os.environ` with those in `source`, as `baokit dev-server` does."""
    own = server.env
    for name in {*os.environ, *source}:
        if name in own or server._is_server_variable(name):
            os.environ.pop(name, None)
            if name in source:
                os.environ[name] = source[name]
