"""Finds out which variables configure a client by watching core read them, so that their precedence stays in core."""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import cast

from . import AsyncClient, BaokitError
from ._errors import make  # type: ignore[attr-defined]

# Core's limit for a credential, and a line break.
_MAX_FILE = 8192 + 2


class ClientVariables:
    """The variables of `os.environ` that `from_env` reads. Its `repr` shows none of them."""

    def __init__(self, provider: str = "openbao+kv2") -> None:
        # In the order of reading, with `None` for those that are unset.
        self.read: dict[str, str | None] = {}
        # Creating the client reports the error.
        with suppress(BaokitError):
            AsyncClient.describe_settings(cast("Mapping[str, str]", self), provider=provider)

    def __getitem__(self, name: str) -> str:
        self.read[name] = None
        value = self.read[name] = os.environ[name]
        return value

    def match(self, env: object) -> bool:
        """Returns `True` if `env` configures the same client."""
        return env is os.environ or (isinstance(env, Mapping) and all(env.get(name) == it for name, it in self.read.items()))

    def find(self, *suffixes: str) -> tuple[str, str] | None:
        """Returns the name and value of the first variable that consists of a prefix and one of `suffixes`, and isn't empty."""
        values = ((name, (value or "").strip("\"' \r\n")) for name, value in self.read.items())
        return next(((name, value) for name, value in values if value and name.partition("_")[2] in suffixes), None)

    def credential(self, name: str, *files: str) -> str | None:
        """Returns the variable `name`, or else the content of the file that one of the variables `files` names."""
        if found := self.find(name):
            return found[1]
        return _read_credential(*found) if (found := self.find(*files)) else None


def _read_credential(variable: str, path: str) -> str:
    try:
        # Opening a pipe would block the event loop.
        if not Path(path).is_file() or Path(path).stat().st_size > _MAX_FILE:
            reason = "it doesn't name a regular file of at most 8 KiB"
        elif not (text := Path(path).read_text("utf-8-sig").removesuffix("\n")):
            reason = "its file is empty"
        elif text != text.strip():
            reason = "its file has whitespace around the credential"
        else:
            return text
    except OSError as error:
        reason = f"its file can't be read: {error.strerror}"
    except UnicodeError:
        reason = "its file isn't UTF-8"
    # Raised here, because the decoder's exception holds the content.
    advice = "set it to a readable file that contains only the credential"
    raise make(f"INVALID_SETTING: {variable}: {reason}; {advice}", "INVALID_SETTING", variable, None, 0, None, advice)
