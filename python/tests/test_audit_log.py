"""Where audit events go for each logging setup. Each case has its own process, because pytest installs handlers."""

import json
import os
import subprocess
import sys

import pytest
from conftest import OPEN

from baokit.testing import DevServer

PROGRAM = """
import asyncio, contextlib, logging, logging.config, sys
from types import SimpleNamespace
from baokit.asgi import SecretsApi
from baokit.crudservice import RotationController

audit = logging.getLogger("baokit.audit")

def rotate(scope="secrets.rotate"):
    context = SimpleNamespace(request=SimpleNamespace(state=SimpleNamespace(subject="ada", scope=scope)))
    with contextlib.suppress(Exception):
        asyncio.run(RotationController().rotate_kvv2("openbao+kv2://secret/app#token", "one", context))

def request():
    async def receive():
        return {"type": "http.request", "body": b'{"uri": "openbao+kv2://secret/app#token", "value": "one"}'}
    async def send(_):
        pass
    scope = {"type": "http", "method": "POST", "path": "/api/secrets/rotate", "query_string": b""}
    asyncio.run(SecretsApi.from_env()(scope | {"headers": [(b"content-type", b"application/json")]}, receive, send))

def add_handler(level=logging.NOTSET):
    handler = logging.StreamHandler(sys.stdout)
    handler.setLevel(level)
    logging.root.addHandler(handler)
    return handler
"""
SCOPES = {"SECRETS_ENFORCE_SCOPES": "true"}
ROTATED, DENIED = "SECRET_ROTATED", "SECRET_DENY"
# The variables, the statements, and the events on standard output and on standard error.
CASES = {
    "api": (OPEN, "request()", [], [ROTATED]),
    "classes with a check": (SCOPES, "rotate(); rotate('other')", [], [ROTATED, DENIED]),
    "classes without a check": (OPEN, "rotate()", [], []),
    "classes without a check beside the api": (OPEN, "request(); rotate()", [], [ROTATED]),
    "handler without a check": (OPEN, "add_handler(); rotate()", [ROTATED], []),
    "late handler": (SCOPES, "rotate(); add_handler(); rotate()", [ROTATED], [ROTATED]),
    "handler for warnings": (SCOPES, "add_handler(logging.WARNING); rotate(); rotate('other')", [DENIED], [ROTATED]),
    "handler for another logger": (SCOPES, "add_handler().addFilter(logging.Filter('app')); rotate()", [], [ROTATED]),
    "no propagation": (SCOPES, "add_handler(); audit.propagate = False; rotate()", [], [ROTATED]),
    "NullHandler": (SCOPES, "audit.addHandler(logging.NullHandler()); rotate()", [], [ROTATED]),
    "dictConfig": (SCOPES, "rotate(); logging.config.dictConfig({'version': 1}); rotate()", [], [ROTATED] * 2),
    "own level": (SCOPES, "audit.setLevel(logging.WARNING); rotate(); rotate('other')", [], [DENIED]),
    "replaced stderr": (SCOPES, "rotate(); sys.stderr = sys.stdout; rotate()", [ROTATED], [ROTATED]),
}


def events(output: str) -> list[str]:
    return [json.loads(line)["event"] for line in output.splitlines() if line.startswith("{")]


@pytest.mark.parametrize("name", CASES)
def test_event_reaches_one_destination(name: str, baokit_server: DevServer) -> None:
    variables, statements, *expected = CASES[name]
    env = {**os.environ, **baokit_server.env, **variables}
    done = subprocess.run([sys.executable, "-c", PROGRAM + statements], env=env, capture_output=True, text=True, timeout=60)
    assert (done.returncode, [events(done.stdout), events(done.stderr)]) == (0, expected), done.stderr
