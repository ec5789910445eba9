"""Finds out which variables configure a client by watching core read them, so that their precedence stays in core."""

import functools
import hashlib
import os
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import cast

from . import AsyncClient, BaokitError
from ._baokit import _setting_names
from ._errors import make  # type: ignore[attr-defined]
from ._frames import clears_frames

# Core's limit for a credential, and a line break.
_MAX_FILE = 8192 + 2
_AWS_KEY_PAIR = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
# In botocore's order of precedence.
_AWS_TOKENS = ("AWS_SECURITY_TOKEN", "AWS_SESSION_TOKEN")
_AWS_PROFILES = ("AWS_DEFAULT_PROFILE", "AWS_PROFILE")
# With their defaults.
_AWS_FILES = {"AWS_CONFIG_FILE": "~/.aws/config", "AWS_SHARED_CREDENTIALS_FILE": "~/.aws/credentials"}
# These also select an identity, but the login reads them only from the process.
_AWS_SOURCES = (
    *_AWS_PROFILES,
    *_AWS_FILES,
    "AWS_ROLE_ARN",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_EC2_METADATA_SERVICE_ENDPOINT",
)
# As an env file may have them.
_AWS_SOURCE_KEYS = frozenset(mark + name for name in _AWS_SOURCES for mark in ("", "\ufeff"))
_AWS_NAMES = _AWS_KEY_PAIR + _AWS_TOKENS + _AWS_SOURCES
_QUOTED = re.compile(r"""[ \t]*("[^"]*"|'[^']*')[ \t]*""")


class Snapshot(dict[str, str]):
    """A copy of a mapping of variables. Its `repr` shows none of them."""

    is_aws_process: bool
    has_own_aws_source: bool

    def __init__(self, env: Mapping[str, str]) -> None:
        # A mapping may have more than it lists, for example if it ignores case.
        names = env if type(env) is dict else {*_names(), *_AWS_NAMES, *(env.keys() if hasattr(env, "keys") else ())}
        try:
            for name in names:
                with suppress(KeyError, UnicodeEncodeError):
                    self[name] = env[name]
        except TypeError:
            # This raises the client's error for an argument that isn't a mapping.
            AsyncClient.describe_settings(env)
            raise
        # Decided now, because its client may be created after the process has refreshed its keys, as in a forked worker.
        self.is_aws_process = _is_aws_process(env)
        self.has_own_aws_source = not self.keys().isdisjoint(_AWS_SOURCE_KEYS) and _own_aws_source(env) is not None

    def __repr__(self) -> str:
        return "Snapshot([redacted])"

    @functools.cached_property
    def digest(self) -> bytes:
        """Identifies the settings of the client and the checks."""
        return _digest({name: self[name] for name in sorted(_names().intersection(self))})

    @functools.cached_property
    def client_digest(self) -> bytes:
        """Identifies the settings of the client."""
        return ClientVariables(env=self).digest


@functools.cache
def _names() -> frozenset[str]:
    # Core also accepts a name with the byte-order mark of its file.
    return frozenset(mark + name for name in _setting_names() for mark in ("", "\ufeff"))


def _digest(variables: Mapping[str, object]) -> bytes:
    return hashlib.sha256(ascii(variables).encode()).digest()


def plain_value(env: Mapping[str, object], name: str) -> str:
    """Returns a variable without the byte-order mark, quotes and line break of an env file. An unset one is empty."""
    for key in (name, f"\ufeff{name}"):
        with suppress(KeyError, UnicodeEncodeError):
            value = env[key]
            text = os.fsdecode(value) if isinstance(value, os.PathLike) else str(value or "")
            text = text.removeprefix("\ufeff").rstrip("\r\n")
            quoted = _QUOTED.fullmatch(text)
            return quoted[1][1:-1] if quoted else text
    return ""


@clears_frames
def own_aws_keys(env: Mapping[str, str]) -> tuple[str, str, str] | None:
    """Returns the key ID, secret key and session token of `env`, or `None` to use the process's credentials.

    A copy of the process's keys doesn't count, so that its client follows when the application refreshes them.
    """
    if _is_aws_process(env):
        if name := _own_aws_source(env):
            reason = "its value in env differs from os.environ, but without keys of its own, env logs in as the process"
            raise setting_error(name, reason, "add that identity's AWS keys to env, or remove the variable from env")
        return None
    pair = _aws_key_pair(env)
    if not all(pair):
        reason = "env has only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        raise setting_error(_AWS_KEY_PAIR[pair.index("")], reason, "set both, or neither to log in as the process")
    # In a copy of `os.environ` with other keys, the process's session token would make AWS reject them.
    inherited = {plain_value(os.environ, name) for name in _AWS_TOKENS}
    tokens = (plain_value(env, name) for name in _AWS_TOKENS)
    return pair[0], pair[1], next((token for token in tokens if token and token not in inherited), "")


def _is_aws_process(env: Mapping[str, str]) -> bool:
    """Returns `True` if `env` has no AWS keys, or those of the process."""
    if isinstance(env, Snapshot):
        return env.is_aws_process
    pair = _aws_key_pair(env)
    return not any(pair) or pair == _aws_key_pair(os.environ)


def _own_aws_source(env: Mapping[str, str]) -> str | None:
    """Returns the first of `_AWS_SOURCES` with which `env` names another source than the process."""
    if isinstance(env, Snapshot) and not env.has_own_aws_source:
        return None
    values = ((name, plain_value(env, name)) for name in _AWS_SOURCES)
    return next((name for name, value in values if value and not _is_aws_source_of_process(name, value)), None)


def _is_aws_source_of_process(name: str, value: str) -> bool:
    if value == plain_value(os.environ, name):
        return True
    if name in _AWS_PROFILES:
        return value == next(filter(None, map(os.environ.get, _AWS_PROFILES)), "default")
    if name in _AWS_FILES:
        # `Path.expanduser` raises if it finds no home directory.
        own, process = (Path(os.path.expanduser(path)).absolute() for path in (value, os.environ.get(name, _AWS_FILES[name])))
        return own == process
    return False


def _aws_key_pair(env: Mapping[str, str]) -> list[str]:
    return [plain_value(env, name) for name in _AWS_KEY_PAIR]


class ClientVariables:
    """The variables of `env` or `os.environ` that `from_env` reads. Its `repr` shows none of them."""

    def __init__(self, provider: str = "openbao+kv2", env: Mapping[str, str] | None = None) -> None:
        self._env = os.environ if env is None else env
        # In the order of reading, with `None` for those that are unset.
        self.read: dict[str, str | None] = {}
        self._uses_aws = False
        # Creating the client reports the error.
        with suppress(BaokitError):
            AsyncClient.describe_settings(cast("Mapping[str, str]", self), provider=provider)

    def __getitem__(self, name: str) -> str:
        # The process's keys don't identify a client, because it reads them again for each login.
        if name.removeprefix("\ufeff") in _AWS_NAMES:
            self._uses_aws = True
            return self._env[name]
        self.read[name] = None
        value = self.read[name] = self._env[name]
        return value

    @property
    def digest(self) -> bytes:
        return _digest({**self.read, "aws": self._aws_keys_of(self._env)})

    def match(self, env: Mapping[str, str]) -> bool:
        """Returns `True` if `env` configures the same client."""
        has_same_values = all(env.get(name) == value for name, value in self.read.items())
        return has_same_values and self._aws_keys_of(env) == self._aws_keys_of(self._env)

    def _aws_keys_of(self, env: Mapping[str, str]) -> tuple[str, str, str] | None:
        return own_aws_keys(env) if self._uses_aws else None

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
    raise setting_error(variable, reason, "set it to a readable file that contains only the credential")


def setting_error(variable: str, reason: str, advice: str) -> BaokitError:
    message = f"INVALID_SETTING: {variable}: {reason}; {advice}"
    return cast(BaokitError, make(message, "INVALID_SETTING", variable, None, 0, None, advice))


def changed_error(variable: str) -> BaokitError:
    reason = "it has changed in os.environ since baokit read it, which would switch the tenant or drop a check"
    advice = "pass each tenant's client= with env=. If this is intended, call set_shared_client(None) and create new objects"
    return setting_error(variable, reason, advice)
