"""Replaces the KV references in a settings dictionary or an environment with their values."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterable, MutableMapping
from contextlib import nullcontext
from typing import Any, TypeVar

from . import BaokitError, Client, Secret, SecretUri, escape
from ._errors import make  # type: ignore[attr-defined]
from ._reference_search import Search, Slot
from ._temporary import temporary_client

_Settings = TypeVar("_Settings", bound=MutableMapping[Any, Any])
# `None` is a missing optional secret.
_Result = Secret | BaokitError | None

_LEASE = re.compile(r"\s*\w+\+(database|lease|pki)://", re.IGNORECASE)
_KV1 = re.compile(r"\s*\w+\+kv1:", re.IGNORECASE)
_MISSING = re.compile(r"FRAGMENT_NOT_FOUND|(SECRET|VERSION)_(NOT_FOUND|DELETED|DESTROYED)")
# The server or the Secrets API doesn't describe mounts to this caller.
_UNDESCRIBED = ("PERMISSION_DENIED", "NOT_FOUND", "NOT_SUPPORTED")


def resolve_references(settings: _Settings, *, client: Client | None = None, literal: Iterable[str] = ()) -> _Settings:
    """Replaces each value such as `openbao+kv2://secret/app#key` with its secret, in place, and returns `settings`.

    It searches nested dicts, lists and tuples, and reads all references with one `read_many`. After `optional:`, a
    missing or null secret removes its key or item. In `os.environ`, a value that isn't a string becomes JSON.

    Without `client`, it uses a temporary `Client.from_env()` if there are references. `literal` names keys to leave
    alone, as in `CACHES.default.LOCATION`. A failure changes nothing, and its `BaokitError` names every failing key.
    """
    if not isinstance(settings, MutableMapping):
        raise TypeError(f"settings must be a mutable mapping, not {type(settings).__name__}")
    if client is not None and not isinstance(client, Client):
        raise TypeError(f"client must be a Client, not {type(client).__name__}")
    names = set(literal)
    if isinstance(literal, str) or not all(isinstance(name, str) for name in names):
        raise TypeError("literal must be a list of key names")
    slots = Search(settings, names).slots
    is_environment = id(settings) == id(os.environ)
    results: dict[Slot, _Result] = {slot: _rejection(slot) for slot in slots if isinstance(slot.value, str)}
    if pending := [slot for slot, rejection in results.items() if rejection is None]:
        try:
            with temporary_client() if client is None else nullcontext(client) as reader:
                results |= _read(reader, pending, is_environment)
        except BaokitError as error:
            results |= dict.fromkeys(pending, error)
    if failures := {slot: result for slot, result in results.items() if isinstance(result, BaokitError)}:
        raise _combine(failures) from next(iter(failures.values()))
    # Backwards, so that removing an item moves no other slot, and a tuple's items are complete before it is rebuilt.
    for slot in reversed(slots):
        if isinstance(slot.value, list):
            slot.container[slot.key] = tuple(slot.value)
        elif isinstance(secret := results[slot], Secret):
            slot.container[slot.key] = _text(secret) if is_environment else secret.expose()
        else:
            del slot.container[slot.key]
    return settings


def _rejection(slot: Slot) -> BaokitError | None:
    """Returns the error for a value that isn't a whole KV reference."""
    if not slot.is_reference:
        return _error("INVALID_URI", "the value has a placeholder", "fill it with `baokit run`, or list the key in literal")
    if _LEASE.match(slot.uri):
        return _error("UNSUPPORTED_ENGINE", "a lease or certificate expires", "use `keep` or `baokit run`, which renew it")
    return None


def _read(client: Client, slots: list[Slot], is_environment: bool) -> dict[Slot, _Result]:
    results: dict[Slot, _Result] = {}
    mounts: dict[str, BaokitError | None] = {}
    for slot, read in zip(slots, client.read_many([slot.uri for slot in slots]), strict=True):
        result = results[slot] = _validate(read, is_environment) if isinstance(read, Secret) else read
        if not (slot.is_optional and isinstance(result, BaokitError) and _MISSING.fullmatch(result.code)):
            continue
        results[slot] = None
        # A KVv2 read on a KVv1 mount looks like a missing secret. The client itself confirms the mounts of KVv1 URIs.
        if result.code == "SECRET_NOT_FOUND" and not _KV1.match(slot.uri):
            allowed = [it for it in client.settings["allowed_mounts"] if ":" not in it]
            mount = SecretUri.parse(slot.uri, accept_legacy=True, mounts=allowed).mount
            if mount not in mounts:
                mounts[mount] = _mount_error(client, mount)
            results[slot] = mounts[mount]
    return results


def _validate(secret: Secret, is_environment: bool) -> Secret | BaokitError:
    if secret.expose() is None:
        return _error("FRAGMENT_NOT_FOUND", "the key's value is null", "store a value, or write optional: before the URI")
    if is_environment and not _fits_environment(_text(secret)):
        return _error("INVALID_VALUE", "the value has a character that a variable can't hold, such as NUL", "store it as base64")
    return secret


def _fits_environment(text: str) -> bool:
    try:
        return b"\0" not in os.fsencode(text)
    except UnicodeError:
        return False


def _text(secret: Secret) -> str:
    value = secret.expose()
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def _mount_error(client: Client, mount: str) -> BaokitError | None:
    """Returns an error if the server says that the mount isn't KVv2, or fails to respond."""
    try:
        response: Any = client.request("GET", "sys/internal/ui/mounts/" + "/".join(map(escape, mount.split("/")))).expose()
    except BaokitError as error:
        return None if error.code in _UNDESCRIBED else error
    match response:
        case {"data": {"type": "kv", "options": {"version": "2"}}}:
            return None
        case {"data": {"type": str()}}:
            return _error("UNSUPPORTED_ENGINE", f"the mount {mount} isn't KVv2", "for KVv1, write openbao+kv1://")
    return None


def _error(code: str, reason: str, advice: str) -> BaokitError:
    error: BaokitError = make(f"{code}: {reason}; {advice}", code, None, None, 0, None, advice)
    return error


def _combine(failures: dict[Slot, BaokitError]) -> BaokitError:
    """Returns an error with the first failure's code, and a line for each distinct message."""
    names: dict[str, list[str]] = {}
    for slot, error in failures.items():
        names.setdefault(str(error), []).append(slot.name)
    message = "\n".join(f"can't resolve {', '.join(keys)}: {text}" for text, keys in names.items())
    slot, first = next(iter(failures.items()))
    combined: BaokitError = make(message, first.code, slot.name, first.node, first.tries, None, first.advice, first.approval)
    return combined
