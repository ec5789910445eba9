"""Replaces the KV references in a settings dictionary or an environment with their values."""

import json
import os
from collections.abc import Callable, Iterable, MutableMapping
from contextlib import nullcontext
from typing import Any

from . import BaokitError, Client, Secret
from ._baokit import _read_references
from ._errors import make  # type: ignore[attr-defined]
from ._frames import clears_frames
from ._reference_search import Copy, Search, Slot
from ._temporary import temporary_client

# `None` is a missing optional secret.
_Result = Secret | BaokitError | None


@clears_frames
def resolve_references[Settings: MutableMapping[Any, Any]](
    settings: Settings, *, client: Client | Callable[[], Client] | None = None, literal: Iterable[str] = ()
) -> Settings:
    """Replaces each value such as `openbao+kv2://secret/app#key` with its secret, in place, and returns `settings`.

    It searches nested dicts, frozendicts, lists, sets and tuples, and reads all references with one `read_many`. After
    `optional:`, a missing or null secret removes its key or item; a named tuple's field gets its default, or `None`. In
    `os.environ`, a reference needs a `#key`, and a value that isn't a string becomes JSON. A broken reference, such as one
    in quotes or inside an f-string, fails before any request.

    `client` may be a function, which is called only if there are references. Without it, a temporary `Client.from_env()`
    reads them. `literal` names keys to leave alone, as in `CACHES.default.LOCATION`. A failure changes nothing, and
    its `BaokitError` names every failing key.
    """
    if not isinstance(settings, MutableMapping):
        raise TypeError(f"settings must be a mutable mapping, not {type(settings).__name__}")
    if client is not None and not isinstance(client, Client) and not callable(client):
        raise TypeError(f"client must be a Client, or a function that returns one, not {type(client).__name__}")
    names = set(literal)
    if isinstance(literal, str) or not all(isinstance(name, str) for name in names):
        raise TypeError("literal must be a list of key names")
    is_environment = id(settings) == id(os.environ)
    slots = Search(settings, names, is_environment=is_environment).slots
    results: dict[Slot, _Result] = {slot: slot.value for slot in slots if isinstance(slot.value, BaokitError)}
    pending = [slot for slot in slots if isinstance(slot.value, str)]
    if pending and not results:
        try:
            given = client if client is None or isinstance(client, Client) else client()
            with temporary_client() if given is None else nullcontext(given) as reader:
                reads = _read_references(reader, [str(slot.value) for slot in pending])
            for slot, read in zip(pending, map(_as_variable, reads) if is_environment else reads, strict=True):
                results[slot] = _as_set_item(read) if slot.is_in_set else read
        except BaokitError as error:
            results |= dict.fromkeys(pending, error)
    if failures := {slot: result for slot, result in results.items() if isinstance(result, BaokitError)}:
        raise _combine(failures) from next(iter(failures.values()))
    # Backwards, so that removing an item moves no other slot, and a tuple's items are complete before it is rebuilt.
    for slot in reversed(slots):
        if isinstance(slot.value, Copy):
            slot.container[slot.key] = slot.value.rebuild()
        elif isinstance(secret := results[slot], Secret):
            slot.container[slot.key] = _text(secret) if is_environment else secret.expose()
        else:
            del slot.container[slot.key]
    return settings


def _as_variable(result: _Result) -> _Result:
    if isinstance(result, Secret) and not _fits_environment(_text(result)):
        reason = "the value has a character that a variable can't hold, such as NUL"
        return new_error("INVALID_VALUE", reason, "store it as base64")
    return result


def _as_set_item(result: _Result) -> _Result:
    if isinstance(result, Secret) and isinstance(result.expose(), dict | list):
        return new_error("WRONG_TYPE", "a set can't hold an object or an array", "select one value with #key, or use a list")
    return result


def _fits_environment(text: str) -> bool:
    try:
        return b"\0" not in os.fsencode(text)
    except UnicodeError:
        return False


def _text(secret: Secret) -> str:
    value = secret.expose()
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def new_error(code: str, reason: str, advice: str) -> BaokitError:
    error: BaokitError = make(f"{code}: {reason}; {advice}", code, None, None, 0, None, advice)
    return error


# How many distinct failures an error describes, and how many keys it names for each.
_MAX_LISTED = 20


def _listed(keys: list[str]) -> str:
    listed = ", ".join(keys[:_MAX_LISTED])
    return f"{listed} and {len(keys) - _MAX_LISTED} more" if len(keys) > _MAX_LISTED else listed


def _combine(failures: dict[Slot, BaokitError]) -> BaokitError:
    """Returns an error with the first failure's code, and a line for each distinct message."""
    names: dict[str, list[str]] = {}
    for slot, error in failures.items():
        names.setdefault(str(error), []).append(slot.name)
    lines = [f"can't resolve {_listed(keys)}: {text}" for text, keys in list(names.items())[:_MAX_LISTED]]
    if omitted := sum(map(len, list(names.values())[_MAX_LISTED:])):
        lines.append(f"{omitted} more references failed")
    message = "\n".join(lines)
    slot, first = next(iter(failures.items()))
    combined: BaokitError = make(message, first.code, slot.name, first.node, first.tries, None, first.advice, first.approval)
    # A caller that falls back to defaults must not miss a denial or an outage among the failures.
    combined.is_not_found = all(error.is_not_found for error in failures.values())
    combined.server_status, combined.retryable = first.server_status, first.retryable
    return combined
