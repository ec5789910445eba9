"""The client for a single job."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager

from . import BaokitError, Client
from ._errors import make  # type: ignore[attr-defined]

_REVOKE_SECONDS = 2


@contextmanager
def temporary_client(if_missing: str | None = None) -> Iterator[Client]:
    """Yields `Client.from_env()`, and then revokes its token if it logged in. A failure to revoke is only a warning.

    `if_missing` is added to the advice for a missing setting.
    """
    try:
        client = Client.from_env()
    except BaokitError as error:
        if if_missing is None or error.code != "MISSING_SETTING":
            raise
        advice = f"{error.advice}; {if_missing}"
        raise make(f"{error}; {if_missing}", error.code, error.subject, None, 0, None, advice) from None
    try:
        yield client
    finally:
        try:
            client.log_out(timeout=_REVOKE_SECONDS)
        except BaokitError as error:
            logging.getLogger("baokit").warning("could not revoke the token, which stays valid until it expires: %s", error)
