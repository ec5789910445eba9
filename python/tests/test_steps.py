"""`rotate_applied` with plain and async steps, on both clients."""

import asyncio
import copy
import json
import re
import threading
from collections.abc import Callable
from datetime import timedelta
from unittest import mock

import pytest
import trio

from baokit import AsyncClient, BaokitError, Client, Rotated, RotationSteps
from baokit.testing import DevServer

URI = "openbao+kv2://secret/db#password"
WHOLE = "openbao+kv2://secret/db"
Rotate = Callable[[object], Rotated]


@pytest.fixture(params=["blocking", "asyncio", "trio"])
def rotate(request: pytest.FixtureRequest, client: Client, baokit_server: DevServer) -> Rotate:
    """Rotates the password from "old" to "new"."""
    client.write(URI, "old")
    if request.param == "blocking":
        return lambda steps: client.rotate_applied(URI, client.rotation("new"), steps)

    async def run(steps: RotationSteps) -> Rotated:
        async with AsyncClient.from_env(baokit_server.env) as client:
            return await client.rotate_applied(URI, client.rotation("new"), steps)

    return lambda steps: asyncio.run(run(steps)) if request.param == "asyncio" else trio.run(run, steps)


@pytest.fixture(params=[mock.Mock, mock.AsyncMock])
def steps(request: pytest.FixtureRequest) -> mock.Mock:
    return request.param()


def calls(steps: mock.Mock) -> list[tuple[str, ...]]:
    return [(name, *(it.expose()["password"] for it in arguments)) for name, arguments, _ in steps.method_calls]


def test_steps_get_the_old_and_new_secret(rotate: Rotate, steps: mock.Mock, client: Client) -> None:
    assert rotate(steps).new_version == 2
    assert calls(steps) == [("apply", "old", "new"), ("test", "new")]
    assert client.read(URI).expose() == "new"


def test_failed_step_is_undone_and_becomes_the_cause(rotate: Rotate, steps: mock.Mock, client: Client) -> None:
    steps.test.side_effect = error = ConnectionError("canary")
    with pytest.raises(BaokitError, match=r"ROTATION_FAILED.*ConnectionError") as raised:
        rotate(steps)
    assert raised.value.__cause__ is error and "canary" not in str(raised.value)
    assert calls(steps)[-1] == ("undo", "old", "new")
    assert client.read(URI).expose() == "old"


def test_failed_undo_keeps_both_exceptions(rotate: Rotate) -> None:
    first, second = KeyError(), OSError()
    with pytest.raises(BaokitError) as raised:
        rotate(mock.Mock(**{"apply.side_effect": first, "undo.side_effect": second}))
    assert raised.value.__cause__ is second and second.__context__ is first


def test_step_that_returns_false_fails(rotate: Rotate) -> None:
    with pytest.raises(BaokitError, match="returned False"):
        rotate(mock.Mock(**{"test.return_value": False}))


@pytest.mark.parametrize(
    "show",
    [str, repr, format, lambda it: str(copy.deepcopy([it])), lambda it: json.dumps(it, default=str)],
    ids=["str", "repr", "format", "copy", "json"],
)
def test_steps_that_format_their_argument_fail(rotate: Rotate, show: Callable[[object], str], client: Client) -> None:
    passwords, steps = [], mock.Mock()
    steps.apply.side_effect = steps.undo.side_effect = lambda _, new: passwords.append(show(new))
    steps.test.side_effect = lambda new: show(new) == passwords[-1]
    with pytest.raises(BaokitError, match=r"ROTATION_FAILED.*may be the placeholder and must be reset") as raised:
        rotate(steps)
    assert "restored" not in str(raised.value)
    assert ["SecretValue([redacted])" in it for it in passwords] == [True, True]
    assert client.read(URI).expose() == "old"


def test_steps_may_log_their_argument(rotate: Rotate, steps: mock.Mock) -> None:
    lines = set()
    steps.test.side_effect = lambda new: lines.add(f"{new}")
    assert [rotate(steps).new_version for _ in range(2)] == [2, 3]
    assert len(lines) == 2
    assert all(re.fullmatch(r"SecretValue\(\[redacted\]-[0-9a-f]{32}\)", line) for line in lines)


def test_placeholder_is_not_blamed_without_formatting_or_after_a_pass(rotate: Rotate, client: Client) -> None:
    with pytest.raises(BaokitError, match="restored") as unformatted:
        client.rotate_applied(URI, client.rotation("late"), mock.Mock(**{"test.return_value": False}))
    steps = mock.Mock()
    steps.test.side_effect = lambda new: "redacted" in str(new) and new.expose()["password"] == "late"
    with pytest.raises(BaokitError, match="CAS_CONFLICT") as passed:
        rotate(steps)
    assert "placeholder" not in f"{unformatted.value} {passed.value}"


@pytest.mark.parametrize(
    ("uri", "value", "code"),
    [
        (f"{WHOLE}#passwd", None, "FRAGMENT_NOT_FOUND"),
        (f"{WHOLE}-typo#password", None, "SECRET_NOT_FOUND"),
        (URI, 40, "INVALID_VALUE"),
        (URI, "app:SecretValue([redacted])", "INVALID_VALUE"),
        (WHOLE, {"user": "app"}, "INVALID_VALUE"),
    ],
)
def test_refused_rotation_runs_no_step(
    client: Client, steps: mock.Mock, uri: str, value: dict[str, str] | str | int | None, code: str
) -> None:
    client.write(URI, "old")
    before = client.metadata(WHOLE)
    with pytest.raises(BaokitError, match=code):
        client.rotate_applied(uri, client.rotation(value), steps)
    assert (steps.method_calls, client.metadata(WHOLE), list(client.list("openbao+kv2://secret/"))) == ([], before, ["db"])


def test_value_with_a_target_is_not_generated_without_steps(client: Client, steps: mock.Mock) -> None:
    client.write(URI, "old")
    client.rotate_applied(URI, client.rotation("new"), steps)
    with pytest.raises(BaokitError, match=r"INVALID_VALUE.*steps"):
        client.rotate_with(URI)
    assert client.read(URI).expose() == "new"


def test_missing_step_is_rejected(rotate: Rotate) -> None:
    with pytest.raises(TypeError, match="apply, test and undo"):
        rotate(mock.Mock(spec=["apply", "test"]))


def test_blocking_step_runs_on_the_calling_thread_and_may_use_the_client(client: Client) -> None:
    client.write(URI, "old")
    seen, steps = [], mock.Mock()
    steps.test.side_effect = lambda _: seen.extend([threading.current_thread(), client.read(URI).expose()])
    client.rotate_applied(URI, client.rotation(), steps)
    assert seen == [threading.current_thread(), "old"]


def test_plain_steps_work_on_a_blocking_client_inside_an_event_loop(client: Client) -> None:
    client.write(URI, "old")

    async def main() -> Rotated:
        return client.rotate_applied(URI, client.rotation(), mock.Mock())

    assert asyncio.run(main()).new_version == 2


def test_cancelled_rotation_resumes_with_the_same_value(baokit_server: DevServer) -> None:
    async def main() -> None:
        async with AsyncClient.from_env(baokit_server.env) as client:
            await client.write(URI, "old")
            rotation, steps, started = client.rotation(), mock.AsyncMock(), asyncio.Event()

            async def hang(_: object) -> None:
                started.set()
                await asyncio.sleep(60)

            steps.test.side_effect = hang
            task = asyncio.ensure_future(client.rotate_applied(URI, rotation, steps))
            await asyncio.wait_for(started.wait(), 30)
            task.cancel()
            with pytest.raises(asyncio.CancelledError):
                await task
            resumed = mock.AsyncMock()
            await client.rotate_applied(URI, client.rotation(operation_id=rotation.operation_id), resumed)
            assert calls(resumed) == calls(steps)

    asyncio.run(main())


def test_scheduled_rotation_creates_one_version(client: Client, steps: mock.Mock) -> None:
    steps.create.side_effect = lambda _, generated: {"password": generated}
    monthly = client.rotation(length=40, must_exist=False, if_older_than=timedelta(days=30))
    results = [client.rotate_applied(WHOLE, monthly, steps) for _ in range(2)]
    assert [(it.old_version, it.new_version) for it in results] == [(0, 1), (1, 1)]
    assert len(client.read(URI).expose()) == 40
    [status] = client.rotation_status("openbao+kv2://secret/")
    assert (status.uri, status.state, status.is_whole) == (WHOLE, "ok", True)


@pytest.mark.parametrize("period", [30, 30.0, -1, float("nan"), True, "30d", timedelta(days=-1)])
def test_bad_period_is_rejected(client: Client, period: timedelta) -> None:
    with pytest.raises((TypeError, ValueError), match="if_older_than"):
        client.rotation(if_older_than=period)


@pytest.mark.parametrize(
    ("created", "code"), [(None, "INVALID_VALUE"), ("canary", "INVALID_VALUE"), ({"a": b"canary"}, "ROTATION_FAILED")]
)
def test_bad_result_of_create_is_not_applied_and_releases_the_lease(client: Client, created: object, code: str) -> None:
    steps = mock.Mock(**{"create.side_effect": [created, {"password": "new"}]})
    with pytest.raises(BaokitError, match=code) as raised:
        client.rotate_applied(WHOLE, client.rotation(must_exist=False), steps)
    assert "canary" not in f"{raised.value} {raised.value.__cause__}" and not steps.apply.called
    assert client.rotate_applied(WHOLE, client.rotation(must_exist=False), steps).new_version == 1


def test_expected_failure_in_recovery_is_not_the_cause_of_a_later_error(rotate: Rotate, client: Client) -> None:
    with pytest.raises(BaokitError):
        client.rotate_applied(URI, client.rotation("late"), mock.Mock(**{"test.return_value": False}))
    # The target has applied the staged value after all, so the call publishes that instead of its own.
    with pytest.raises(BaokitError, match="CAS_CONFLICT") as raised:
        rotate(mock.Mock(**{"test.side_effect": [PermissionError(), None]}))
    assert raised.value.__cause__ is None


def test_expected_failure_in_recovery_is_not_the_cause_of_a_failed_step(rotate: Rotate) -> None:
    for results in ([False], [PermissionError(), PermissionError(), False]):
        with pytest.raises(BaokitError, match="returned False") as raised:
            rotate(mock.Mock(**{"test.side_effect": results}))
        assert raised.value.__cause__ is None
