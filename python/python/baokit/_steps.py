"""Calls the steps of `rotate_applied` whenever the rotation pauses for one."""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import closing, contextmanager
from inspect import isawaitable, iscoroutinefunction
from typing import Any, Protocol

from ._baokit import Secret, SecretValue
from ._errors import BaokitError
from ._frames import clears_frames
from ._results import Rotated

__all__ = ["RotationSteps"]


class RotationSteps(Protocol):
    """A change outside OpenBao that is part of a rotation, such as a new database password.

    Each step may be plain or async, and fails by raising an exception. It must be idempotent, because recovery may
    repeat it, and needs its own timeout. `old` and `new` are whole secrets, even if the URI has a `#key`.
    The call's timeout doesn't interrupt a step, and the rotation continues after a slow one.

    Use `expose()`: formatting a secret gives a placeholder. In `test`, it has a random suffix, so that a login with it fails.

    An optional step `create(old: Secret | None, generated: SecretValue)` returns the whole new secret, for example with the
    other of two users. It runs under the lock, and only if the URI has no `#key` and the rotation has no value. The
    other steps get its result alone. Once `test` has passed, a result that names only stored keys, none of them `None`,
    gains the others, unless `must_exist` is false.
    """

    def apply(self, old: Secret | None, new: SecretValue, /) -> object:
        """Applies the new value to the external system."""

    def test(self, new: SecretValue, /) -> object:
        """Checks that a value works: the new one, or the stored one. Returning False is a failure too."""

    def undo(self, old: Secret | None, new: SecretValue, /) -> object:
        """Restores the old value. It may be called when `apply` changed nothing, and should then succeed."""


class _Outcomes:
    """Records how the steps ended."""

    def __init__(self, convert: Callable[[object], SecretValue]) -> None:
        self.failure: str | None = None
        """Why the latest step failed. It omits the exception's message, which may quote a password."""
        self.created: SecretValue | None = None
        """The result of the latest step, if that is `create`."""
        self._convert = convert
        self._step: str | None = None
        self._is_probing = False
        """Whether the latest step is a `test` with which recovery looks for the value that works."""
        self._cause: Exception | None = None

    def started(self, name: str) -> None:
        self._is_probing = name == "test" and self._step != "apply"
        self._step = name
        if name in ("create", "apply"):
            # The rotation continues, so earlier exceptions didn't end it.
            self._cause = None

    def returned(self, result: object) -> None:
        self.failure = "it returned False" if self._step == "test" and result is False else None
        self.created = self._convert(result) if self._step == "create" else None

    def raised(self, error: Exception) -> None:
        self.failure = f"it raised {type(error).__name__}"
        # If `undo` fails too, keep the exception that made it necessary.
        if error.__context__ is None and error is not self._cause:
            error.__context__ = self._cause
        self._cause = error

    @contextmanager
    def attached(self) -> Iterator[None]:
        """Makes the latest exception of a step the cause of the rotation's error."""
        try:
            yield
        except BaokitError as error:
            # Recovery expects a value to fail its test. That only explains the error that no value passed.
            is_unrelated = self._is_probing and error.code != "ROTATION_FAILED"
            if self._cause is None or is_unrelated:
                raise
            raise error from self._cause


@clears_frames
def run(rotation: Any, steps: RotationSteps) -> Rotated:  # noqa: ANN401 (an unexported native class)
    """Runs the steps on the calling thread. Async steps share one event loop, so that they can share a connection."""
    outcomes = _Outcomes(rotation.convert)
    with closing(rotation), closing(asyncio.new_event_loop()) as loop, outcomes.attached():
        while not isinstance(progress := rotation.resume(outcomes.failure, outcomes.created), Rotated):
            name, *arguments = progress
            outcomes.started(name)
            try:
                result = getattr(steps, name)(*arguments)
                outcomes.returned(loop.run_until_complete(result) if isawaitable(result) else result)
            except Exception as error:
                outcomes.raised(error)
        return progress


@clears_frames
async def run_async(rotation: Any, steps: RotationSteps) -> Rotated:  # noqa: ANN401 (an unexported native class)
    """Runs async steps in the calling task, and plain ones on a worker thread."""
    outcomes = _Outcomes(rotation.convert)
    with closing(rotation), outcomes.attached():
        while not isinstance(progress := await rotation.resume_async(outcomes.failure, outcomes.created), Rotated):
            name, *arguments = progress
            outcomes.started(name)
            step = getattr(steps, name)
            try:
                result = step(*arguments) if iscoroutinefunction(step) else await _call_on_thread(step, arguments)
                outcomes.returned(await result if isawaitable(result) else result)
            except Exception as error:
                outcomes.raised(error)
        return progress


def _call_on_thread(step: Callable[..., object], arguments: list[object]) -> Awaitable[object]:
    # The thread pool's frames aren't cleared, and a method's `repr` includes its object's, which may show a password.
    return _to_thread()(lambda: step(*arguments))


def _to_thread() -> Callable[..., Awaitable[object]]:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return sys.modules["trio"].to_thread.run_sync  # type: ignore[no-any-return]
    return asyncio.to_thread
