# Types of core's table of codes, and of the exception classes, which baokit/_errors.py makes from it.

from typing import Final, TypedDict

from ._codes import Code
from .sys import Wrapped

__all__ = ["ERROR_CODES", "BaokitError", "CallerError", "PolicyError", "ServerError", "TransportError", "InternalError"]

class ErrorCode(TypedDict):
    """A row of the table of codes."""

    family: str
    http_status: int
    retryable: bool
    advice: str

ERROR_CODES: Final[dict[str, ErrorCode]]

class BaokitError(Exception):
    code: Code
    family: str
    http_status: int
    retryable: bool
    advice: str
    subject: str | None
    node: str | None
    tries: int
    is_not_found: bool
    """Whether the secret, version or key is missing, deleted or destroyed."""
    server_status: int | None
    """The HTTP status of the server's error response, or None if there was none."""
    _approval: Wrapped | None
    @property
    def approval(self) -> Wrapped | None: ...
    def server_messages(self) -> list[str]: ...

class CallerError(BaokitError): ...
class PolicyError(BaokitError): ...
class ServerError(BaokitError): ...
class TransportError(BaokitError): ...
class InternalError(BaokitError): ...
