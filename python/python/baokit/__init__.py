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

_LISTS = ("Entries", "Names", "Search")
_DATACLASSES = ("Change", "KeptValue", "Stats")
# The exception classes come from core's table of codes, so they are not listed here.
_NAMES = [*_answers.__all__, *_baokit.__all__, *_errors.__all__, *_results.__all__, *_uris.__all__, *_LISTS, *_DATACLASSES, "resolve_references"]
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


TYPE_CHECKING = False  # As typing has it, which takes long to import.
if TYPE_CHECKING:
    from ._codes import *
    from ._dataclasses import *
    from ._keywords import *
    from ._lists import *
    from ._observer import *
    from ._references import resolve_references as resolve_references
    from ._settings import DpopSigner as DpopSigner
    from ._settings import MetadataChange as MetadataChange
    from ._settings import SecretsApiSettings as SecretsApiSettings
    from ._steps import *
else:

    def __getattr__(name):
        """What few programs need is loaded by the first that does."""
        if name in _LISTS:
            from . import _lists as module
        elif name in _DATACLASSES:
            from . import _dataclasses as module
        elif name in ("DpopSigner", "MetadataChange", "SecretsApiSettings"):
            from . import _settings as module
        elif name == "Settings":
            from . import _keywords as module
        elif name == "RotationSteps":
            from . import _steps as module
        elif name == "resolve_references":
            from . import _references as module
        elif name in ("Observer", "Outcome", "Span"):
            from . import _observer as module
        elif name == "Code":
            from . import _codes as module
        else:
            raise AttributeError(f"module 'baokit' has no attribute {name!r}")
        return getattr(module, name)
