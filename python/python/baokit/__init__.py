"""A client for OpenBao's secrets: read, write, rotate, delete, list versions.

    from baokit import Client

    with Client.from_env() as client:                       # OPENBAO_URL, OPENBAO_TOKEN, …
        token = client.read("openbao+kv2://secret/app/api#token")
        connect(token.expose_str())

`AsyncClient` is the same for asyncio.
"""

from . import _answers, _baokit, _errors, _methods, _results, _uris

_methods.set_up()

if "DevServer" in _baokit.__all__:  # It isn't there any more when the package is loaded again.
    _baokit.__all__.remove("DevServer")  # baokit.testing has it.

from ._answers import *
from ._baokit import *
from ._baokit import __version__
from ._errors import *
from ._results import *
from ._uris import *

# Few applications need these, and they import slow modules such as `typing`. Python 3.14 ignores the list.
__lazy_modules__ = [
    f"{__name__}.{name}"
    for name in ("_codes", "_dataclasses", "_keywords", "_lists", "_observer", "_references", "_settings", "_steps")
]
from ._codes import Code as Code
from ._dataclasses import Change as Change, KeptValue as KeptValue, Stats as Stats
from ._keywords import Settings as Settings
from ._lists import Entries as Entries, Names as Names, Search as Search
from ._observer import Observer as Observer, Outcome as Outcome, Span as Span
from ._references import resolve_references as resolve_references
from ._settings import DpopSigner as DpopSigner, MetadataChange as MetadataChange, SecretsApiSettings as SecretsApiSettings
from ._steps import RotationSteps as RotationSteps

_LAZY_NAMES = ("Change", "Entries", "KeptValue", "Names", "Search", "Stats", "resolve_references")
# The exception classes come from core's table of codes, so they are not listed here.
_NAMES = [*_answers.__all__, *_baokit.__all__, *_errors.__all__, *_results.__all__, *_uris.__all__, *_LAZY_NAMES]
__all__ = sorted(name for name in _NAMES if name[0] != "_")


def _import_for_native_module():
    """Never called. Bundlers such as PyInstaller find the modules that only the native module imports here."""
    import contextvars
    import difflib
    import logging

    from . import (
        _audit,
        _claims,
        _coroutine,
        _dataclasses,
        _environment,
        _file,
        _lists,
        _observer,
        _settings,
        _shield,
        _shutdown,
        _steps,
        _token,
        _values,
    )
