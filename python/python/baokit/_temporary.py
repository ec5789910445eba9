"""The client for a single job."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import contextmanager

from . import BaokitError, Client

_REVOKE_SECONDS = 2


@contextmanager
def temporary_client() -> Iterator[Client]:
    """Yields `Client.from_env()`, and then revokes its token if it logged in. A failure to revoke is only a warning."""
    client = Client.from_env()
    try:
        yield client
    finally:
        try:
            client.log_out(timeout=_REVOKE_SECONDS)
        except BaokitError as error:
            logging.getLogger("baokit").warning("could not revoke the token, which stays valid until it expires: %s", error)
