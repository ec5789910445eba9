"""Clearing baokit's frames leaves the application's alone, and decorated functions still look like the originals."""

import asyncio
import copy
import gc
import inspect
import pickle
import sys
import traceback
import typing
import warnings
from collections.abc import Callable
from types import SimpleNamespace
from unittest import mock

import fake_driver
import pytest
from conftest import OPEN

from baokit import AsyncClient, BaokitError, Client, _frames, crudservice, resolve_references
from baokit._pool_connector import Connector
from baokit.asgi import SecretsApi
from baokit.crudservice import RotationController, VaultService
from baokit.crudservice._strategy import _require_bool
from baokit.testing import DevServer

URI = "openbao+kv2://secret/app#token"


def variables(error: BaseException, function: str) -> dict[str, object]:
    return next(dict(frame.f_locals) for frame, _ in traceback.walk_tb(error.__traceback__) if frame.f_code.co_name == function)


def failure_through_baokit(function: Callable[[], object]) -> BaseException:
    with pytest.raises(BaseException) as caught:
        resolve_references({"token": URI}, client=function)
    return caught.value


def throw(error: BaseException) -> None:
    raise error


def service_with(get_credentials: object, server: DevServer) -> VaultService:
    return VaultService(strategies={"openbao": SimpleNamespace(get_credentials=get_credentials)}, env=server.env)


class Worker:
    """Serves requests in one task, and passes each exception to its caller. The traceback then has its suspended frame."""

    def __init__(self) -> None:
        self._requests: asyncio.Queue[asyncio.Future[None]] = asyncio.Queue()
        self.task = asyncio.create_task(self._serve())

    async def _serve(self) -> None:
        while True:
            reply = await self._requests.get()
            try:
                raise ConnectionError
            except ConnectionError as error:
                reply.set_exception(error)

    async def request(self, *_: object) -> None:
        reply = asyncio.get_running_loop().create_future()
        self._requests.put_nowait(reply)
        await asyncio.wait_for(reply, 5)


def test_suspended_worker_of_a_strategy_survives(baokit_server: DevServer) -> None:
    async def main() -> None:
        worker = Worker()
        service = service_with(worker.request, baokit_server)
        for _ in range(3):
            with pytest.raises(ConnectionError) as caught:
                await service.get_credentials(URI)
            assert "reply" in variables(caught.value, "_serve")
        assert not worker.task.done()

    asyncio.run(main())


def test_suspended_rotation_survives_when_another_call_raises_its_exception(baokit_server: DevServer) -> None:
    error = ConnectionError()

    async def main() -> None:
        async def undo(*_: object) -> None:
            # The traceback of `error` has the frame that runs the steps, which is suspended until this task ends.
            await asyncio.create_task(other_call())

        async def other_call() -> None:
            assert failure_through_baokit(lambda: throw(error)) is error

        client = AsyncClient.from_env(baokit_server.env)
        await client.write(URI, "old")
        steps = SimpleNamespace(apply=mock.AsyncMock(side_effect=error), test=mock.AsyncMock(), undo=undo)
        with pytest.raises(BaokitError, match="ROTATION_FAILED") as caught:
            await client.rotate_applied(URI, client.rotation("new"), steps)
        assert caught.value.__cause__ is error

    asyncio.run(main())


def test_finished_frames_of_the_application_keep_their_variables() -> None:
    def create_client(tenant: str = "acme") -> None:
        raise LookupError

    error = failure_through_baokit(create_client)
    assert variables(error, "create_client") == {"tenant": "acme"}
    assert variables(error, "resolve_references") == {}


def uncleared_failure() -> BaseException:
    """Returns an exception whose traceback has a frame of baokit's with variables."""
    with pytest.raises(TypeError) as caught:
        _require_bool("merge", "no")
    assert variables(caught.value, "_require_bool")
    return caught.value


def test_causes_contexts_groups_and_cycles_are_followed() -> None:
    cause, context, member, error = uncleared_failure(), uncleared_failure(), uncleared_failure(), LookupError()
    error.__cause__, cause.__context__ = cause, context
    context.__cause__ = ExceptionGroup("outer", [ExceptionGroup("inner", [member])])
    member.__cause__ = error
    failure_through_baokit(lambda: throw(error))
    assert [variables(it, "_require_bool") for it in (cause, context, member)] == [{}] * 3


def test_chain_may_be_longer_than_the_recursion_limit() -> None:
    error = first = uncleared_failure()
    for _ in range(sys.getrecursionlimit() * 2):
        cause, error = error, LookupError()
        error.__cause__ = cause
    failure_through_baokit(lambda: throw(error))
    assert variables(first, "_require_bool") == {}


def test_stored_exception_is_cleared_in_linear_time(baokit_server: DevServer) -> None:
    error, calls = ConnectionError(), 200
    service = service_with(lambda _: throw(error), baokit_server)

    async def main() -> None:
        for _ in range(calls):
            with pytest.raises(ConnectionError):
                await service.get_credentials(URI)

    with mock.patch.object(_frames, "_clear", wraps=_frames._clear) as clear:
        asyncio.run(main())
    assert clear.call_count < 10 * calls
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__) if frame.f_code.co_name == "get_credentials"]
    assert [dict(frame.f_locals) for frame in frames] == [{}] * calls


def test_login_clears_the_driver_but_not_the_exception_that_the_application_handles(baokit_server: DevServer) -> None:
    def handler(order: int = 7) -> None:
        raise LookupError

    with Client.from_env(baokit_server.env, allowed_mounts=["openbao+database:database"]) as client:
        client.request("POST", "sys/mounts/database", {"type": "database"})
        client.request("POST", "database/roles/app", {"default_ttl": 3600})
        with client.keep("openbao+database://database/app") as kept, pytest.raises(Exception, match="refused") as caught:
            try:
                handler()
            except LookupError:
                Connector(kept, OSError).connect(lambda login: fake_driver.connect(**login), deadline=0)
    assert variables(caught.value.__cause__, "_open") == {}
    assert variables(caught.value.__context__, "handler") == {"order": 7}


def test_functions_keep_their_signature_and_kind() -> None:
    method, function = RotationController.rotate_kvv2, crudservice.load_provider_config_generic
    assert list(inspect.signature(resolve_references).parameters) == ["settings", "client", "literal"]
    parameters = inspect.signature(RotationController().rotate_kvv2).parameters
    assert list(parameters) == ["uri", "value", "execution_context", "must_exist"]
    assert inspect.signature(function, eval_str=True).parameters["provider"].annotation is str
    assert typing.get_type_hints(method)["uri"] is str
    assert (method.__qualname__, method.__module__) == ("RotationController.rotate_kvv2", "baokit.crudservice")
    assert inspect.getdoc(method).startswith("Replaces a secret")
    assert all(map(inspect.iscoroutinefunction, (method, function, RotationController().rotate_kvv2)))
    assert not inspect.iscoroutinefunction(resolve_references)
    for it in (method, function, resolve_references):
        assert pickle.loads(pickle.dumps(it)) is copy.deepcopy(it) is it


def test_wrong_arguments_are_rejected_before_the_call_is_awaited(baokit_server: DevServer) -> None:
    with pytest.raises(TypeError, match="receive") as caught:
        SecretsApi.from_env(baokit_server.env | OPEN)({"headers": "canary"})
    assert "canary" not in repr([frame.f_locals for frame, _ in traceback.walk_tb(caught.tb.tb_next)])


def test_autospec_checks_arguments_and_can_be_awaited() -> None:
    fake = mock.create_autospec(RotationController, instance=True)
    asyncio.run(fake.rotate_kvv2(URI, "value"))
    fake.rotate_kvv2.assert_awaited_once_with(URI, "value")
    with pytest.raises(TypeError, match="value"):
        asyncio.run(fake.rotate_kvv2(URI))
    with mock.patch.object(RotationController, "rotate_kvv2", autospec=True) as patched:
        controller = RotationController()
        asyncio.run(controller.rotate_kvv2(URI, "value"))
    patched.assert_awaited_once_with(controller, URI, "value")


def test_call_that_is_never_awaited_warns_once_at_its_caller() -> None:
    gc.collect()
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        RotationController().rotate_kvv2(URI, "value")
    expected = ("coroutine 'RotationController.rotate_kvv2' was never awaited", __file__)
    assert [(str(it.message), it.filename) for it in caught] == [expected]
