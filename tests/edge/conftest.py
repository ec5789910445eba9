"""Runs each test on the runtimes that the suite has started."""

import json
import os

import pytest
from edge_runtime import Runtime

RUNTIMES = json.loads(os.environ["EDGE_RUNTIMES"])


@pytest.fixture(params=RUNTIMES)
def runtime(request: pytest.FixtureRequest) -> Runtime:
    return Runtime(request.param, RUNTIMES[request.param])


@pytest.fixture(params=[name for name in RUNTIMES if name != "workers"])
def wasi(request: pytest.FixtureRequest) -> Runtime:
    return Runtime(request.param, RUNTIMES[request.param])


@pytest.fixture
def workers() -> Runtime:
    return Runtime("workers", RUNTIMES["workers"])


@pytest.fixture
def openbao() -> str:
    """The URL of a real server in dev mode."""
    return os.environ["EDGE_OPENBAO"]
