"""One Vault for all tests, which use different mounts."""

from collections.abc import Iterator

import pytest
from vault_harness import Server, server


@pytest.fixture(scope="session")
def vault() -> Iterator[Server]:
    with server("vault") as started:
        yield started
