"""The fixtures of the suite `windows`. tests/lib/part_windows.py sets the variables that start with TEST_."""

import os
from collections.abc import Iterator

import pytest

from baokit import Client
from baokit.testing import DevServer


@pytest.fixture
def client(baokit_server: DevServer) -> Iterator[Client]:
    with Client.from_env(baokit_server.env) as client:
        yield client


@pytest.fixture
def real_server() -> dict[str, str]:
    """The settings for a real OpenBao with TLS."""
    return {
        "OPENBAO_URL": os.environ["TEST_TLS_URL"],
        "OPENBAO_CACERT": os.environ["TEST_TLS_CA"],
        "OPENBAO_TOKEN": "root",
        "TENANT_ALLOWED_MOUNTS": "secret",
    }
