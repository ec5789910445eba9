"""`RotationController`, which checks the caller and then rotates a secret."""

from typing import Any

from .._callers import find_caller
from ._base import _Checked
from ._errors import _operation


class RotationController(_Checked):
    """Rotates secrets."""

    @_operation
    async def rotate_kvv2(
        self,
        uri: str,
        value: Any,  # noqa: ANN401
        execution_context: object = None,
        *,
        must_exist: bool | None = None,
    ) -> dict[str, Any]:
        """Replaces a secret or one of its keys, creating it if missing. A key's value may also be given as {key: value}.

        What exists must keep its shape: a string can't become empty or another type, and a whole secret can't lose a key.
        `must_exist=False` allows those changes, and `must_exist=True` also refuses a missing key or secret.

        A value that is or contains `None` is refused, since that usually comes from an unset variable.

        Returns old_version (None for a new secret), new_version and resource_ref, which identifies the URI in audit events.
        """
        caller = find_caller(execution_context)
        return await self._checked_enforcer(caller).rotate(uri, value, must_exist, caller)
