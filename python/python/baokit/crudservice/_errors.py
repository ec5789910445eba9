"""The exceptions of `baokit.crudservice`, and the translation of baokit's to them."""

import functools
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from .. import BaokitError
from .._errors import make  # type: ignore[attr-defined]
from .._frames import clears_frames


class VaultOperationError(BaokitError):
    """A failed call, with the code and the other attributes of a BaokitError."""


class VaultSecretNotFoundError(VaultOperationError):
    """The secret, version or key doesn't exist."""


class VaultAuthenticationError(VaultOperationError):
    """The caller was denied, or OpenBao rejected the credential or denied the request."""


class VaultTimeoutError(VaultOperationError):
    """The call exceeded VAULT_TIMEOUT."""


def _operation[**P, T](function: Callable[P, Awaitable[T]]) -> Callable[P, Coroutine[Any, Any, T]]:
    """Translates baokit's exceptions to this module's."""

    @clears_frames
    @functools.wraps(function)
    async def call(*args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return await function(*args, **kwargs)
        except VaultOperationError:
            raise
        except BaokitError as error:
            kind = VaultOperationError
            if error.http_status == 404:
                kind = VaultSecretNotFoundError
            elif error.code == "APPROVAL_REQUIRED":
                # Not an authentication error, which callers retry after a login: each retry files another request.
                kind = VaultOperationError
            elif error.code == "AUTHENTICATION_FAILED" or error.http_status in (401, 403):
                kind = VaultAuthenticationError
            elif error.code == "DEADLINE_EXCEEDED":
                kind = VaultTimeoutError
            raised = kind(str(error))
            vars(raised).update(vars(error))
            raised._approval = error.approval
            raise raised from error.with_traceback(None)
        except (TypeError, ValueError) as error:
            # Also drop the frames of other code that has converted the value, such as pydantic's.
            raise error.with_traceback(None) from error.__cause__

    return call


def _error(code: str, reason: str, advice: str) -> BaokitError:
    error: BaokitError = make(f"{code}: {reason}; {advice}", code, None, None, 0, None, advice)
    return error
