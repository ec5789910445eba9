"""`observe` and `stats`, without a telemetry library."""

import asyncio
import gc
import os
import queue
import signal
import subprocess
import sys
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar
from types import SimpleNamespace

import pytest
import trio
from conftest import Silent

from baokit import AsyncClient, BaokitError, Client, Outcome, Span, Stats
from baokit.testing import DevServer

URI = "openbao+kv2://secret/app#token"
# Generous enough for a busy machine. Passing tests never wait this long.
LIMIT = 60
CALLER: ContextVar[object] = ContextVar("caller", default=None)


class Recorder:
    def __init__(self) -> None:
        self.callers: list[tuple[str, object]] = []
        self.ended: queue.Queue[tuple[Span, Outcome, object]] = queue.Queue()

    def on_start(self, span: Span) -> None:
        self.callers.append((span.name, CALLER.get()))

    def on_end(self, span: Span, outcome: Outcome) -> None:
        self.ended.put((span, outcome, CALLER.get()))

    def take(self, count: int) -> list[tuple[Span, Outcome, object]]:
        return [self.ended.get(timeout=LIMIT) for _ in range(count)]


def run(program: str, server: DevServer) -> list[str]:
    """Runs a program that must exit without a complaint, and returns its output."""
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", program]
    done = subprocess.run(command, env={**os.environ, **server.env}, capture_output=True, text=True, timeout=LIMIT)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout.splitlines()


def test_observer_receives_operations_and_attempts(client: Client) -> None:
    client.observe(recorder := Recorder())
    with pytest.raises(BaokitError):
        client.read(URI)
    (attempt, response, _), *_, (operation, outcome, _) = recorder.take(len(recorder.callers))
    assert operation == Span(operation.id, None, "baokit.read", "operation", False, {"baokit.operation": "read"})
    assert (attempt.parent, attempt.name, attempt.kind) == (operation.id, "GET", "attempt")
    assert (response.error, response.attributes["http.response.status_code"]) == (None, 404)
    assert outcome.error == "SECRET_NOT_FOUND" and 0 < response.duration <= outcome.duration < LIMIT


@pytest.mark.parametrize("cls", [Client, AsyncClient])
def test_stats_need_no_observer(cls: type[Client], baokit_server: DevServer) -> None:
    client = cls.from_env(baokit_server.env)
    assert client.stats() == Stats([], 0, 0, 0, None, {}, fallback_reads=0, stale_cache_hits=0)
    result = client.lookup_self()
    if cls is AsyncClient:
        asyncio.run(result)
    client.close()
    stats = client.stats()
    assert [it[:3] for it in stats.operations] == [("lookup_self", None, 1)] and stats.attempts == 1


@pytest.mark.parametrize(
    ("observer", "message"),
    [
        (print, "on_start or on_end"),
        (Recorder, "an instance"),
        (SimpleNamespace(on_end=asyncio.sleep), "on_end must be a plain function"),
        (SimpleNamespace(on_start="text"), "on_start must be a plain function"),
        (SimpleNamespace(on_end=print, include_paths="no"), "include_paths must be bool"),
    ],
)
def test_invalid_observer_is_rejected(client: Client, observer: object, message: str) -> None:
    with pytest.raises(TypeError, match=message) as raised:
        client.observe(observer)
    assert raised.value.code == "INVALID_VALUE"
    client.observe(Recorder())


def test_second_observer_is_rejected(client: Client) -> None:
    client.observe(first := Recorder())
    with pytest.raises(BaokitError, match="already has one"):
        client.observe(second := Recorder())
    client.lookup_self()
    assert first.callers and not second.callers


@pytest.mark.parametrize("header", ["00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "invalid\r\n", 1])
def test_only_valid_traceparent_is_sent(client: Client, baokit_server: DevServer, header: object) -> None:
    client.observe(SimpleNamespace(on_start=lambda span: header))
    client.lookup_self()
    assert ("traceparent" in baokit_server.requests[-1].headers) == str(header).startswith("00-")


@pytest.mark.parametrize(("cls", "error"), [(Client, ValueError), (AsyncClient, ValueError), (AsyncClient, SystemExit)])
def test_raising_observer_is_logged_once(
    cls: type[Client], error: type[BaseException], baokit_server: DevServer, caplog: pytest.LogCaptureFixture
) -> None:
    def fail(*_: object) -> None:
        raise error("canary")

    client = cls.from_env(baokit_server.env)
    client.observe(SimpleNamespace(on_start=fail, on_end=fail))
    result = client.write(URI, "value")
    assert (asyncio.run(result) if cls is AsyncClient else result).new_version == 1
    (warning,) = [it.getMessage() for it in caplog.records if "observer" in it.getMessage()]
    assert error.__name__ in warning and "canary" not in caplog.text


@pytest.mark.parametrize("at", range(4), ids=["operation starts", "attempt starts", "attempt ends", "operation ends"])
def test_keyboard_interrupt_in_observer_reaches_caller(client: Client, at: int) -> None:
    events: list[str] = []

    def record(event: str) -> None:
        events.append(event)
        if len(events) == at + 1:
            raise KeyboardInterrupt

    client.observe(SimpleNamespace(on_start=lambda span: record("start"), on_end=lambda span, outcome: record("end")))
    with pytest.raises(KeyboardInterrupt):
        client.lookup_self()
    assert events.count("start") == events.count("end")
    client.lookup_self()


def test_exception_of_signal_handler_reaches_caller(silent: Silent) -> None:
    def expire(*_: object) -> None:
        raise TimeoutError

    def send_signal() -> None:
        assert silent.asked.wait(LIMIT)
        os.kill(os.getpid(), signal.SIGUSR1)

    client = Client(url=silent.url, token="t", timeout=LIMIT)
    client.observe(recorder := Recorder())
    previous = signal.signal(signal.SIGUSR1, expire)
    try:
        threading.Thread(target=send_signal, daemon=True).start()
        with pytest.raises(TimeoutError):
            client.lookup_self()
    finally:
        signal.signal(signal.SIGUSR1, previous)
    assert [(outcome.error, outcome.attributes) for _, outcome, _ in recorder.take(2)] == [(None, {"baokit.cancelled": 1})] * 2


def with_threads(env: dict[str, str], observer: Recorder) -> None:
    def call(number: int) -> None:
        CALLER.set(number)
        client.lookup_self()

    with Client.from_env(env) as client, ThreadPoolExecutor(8) as pool:
        client.observe(observer)
        list(pool.map(call, range(20)))


def with_trio(env: dict[str, str], observer: Recorder) -> None:
    async def call(number: int) -> None:
        CALLER.set(number)
        await client.lookup_self()

    async def main() -> None:
        async with trio.open_nursery() as nursery:
            for number in range(20):
                nursery.start_soon(call, number)

    client = AsyncClient.from_env(env)
    client.observe(observer)
    trio.run(main)


def with_asyncio(env: dict[str, str], observer: Recorder) -> None:
    async def call(number: int, coroutine: object) -> None:
        CALLER.set(number)
        await coroutine

    async def main() -> None:
        # The context that counts is the one that awaits a coroutine, not the one that creates it.
        await asyncio.gather(*(call(number, client.lookup_self()) for number in range(20)))

    client = AsyncClient.from_env(env)
    client.observe(observer)
    asyncio.run(main())


@pytest.mark.parametrize("calls", [with_threads, with_asyncio, with_trio])
def test_observer_runs_in_context_of_caller(calls: Callable[..., None], baokit_server: DevServer) -> None:
    calls(baokit_server.env, recorder := Recorder())
    expected = sorted((name, number) for name in ("baokit.lookup_self", "GET") for number in range(20))
    assert sorted(recorder.callers) == expected
    assert sorted((span.name, caller) for span, _, caller in recorder.take(40)) == expected


def test_cancelled_call_ends_spans_in_its_context(silent: Silent) -> None:
    async def main() -> None:
        CALLER.set("task")
        task = asyncio.create_task(client.lookup_self())
        assert await asyncio.to_thread(silent.asked.wait, LIMIT)
        task.cancel()

    client = AsyncClient(url=silent.url, token="t", timeout=LIMIT)
    client.observe(recorder := Recorder())
    asyncio.run(main())
    ended = [(span.kind, outcome.attributes["baokit.cancelled"], caller) for span, outcome, caller in recorder.take(2)]
    assert ended == [("attempt", 1, "task"), ("operation", 1, "task")]


@pytest.mark.parametrize("cls", [Client, AsyncClient])
def test_observer_can_call_stats(cls: type[Client], baokit_server: DevServer) -> None:
    def count(*_: object) -> None:
        attempts.append(client.stats().attempts)

    client, attempts = cls.from_env(baokit_server.env), []
    client.observe(SimpleNamespace(on_start=count, on_end=count))
    result = client.lookup_self()
    if cls is AsyncClient:
        asyncio.run(result)
    assert attempts == [0, 0, 1, 1]


def test_observer_that_holds_its_client_is_collected(baokit_server: DevServer) -> None:
    client, observer = Client.from_env(baokit_server.env), Recorder()
    client.write(URI, "value")
    client.observe(observer)
    observer.held = client, client.sys, client.kv2("secret"), client.keep(URI)
    references = weakref.ref(client), weakref.ref(observer)
    del client, observer
    gc.collect()
    assert [it() for it in references] == [None, None]


def test_handle_stays_observed_without_its_client(baokit_server: DevServer) -> None:
    client, observer = Client.from_env(baokit_server.env), Recorder()
    client.observe(observer)
    observer.client = client
    kv2, callers = client.kv2("secret"), observer.callers
    del client, observer
    gc.collect()
    kv2.write("app", {"token": "value"})
    assert callers


FORK = """
import os, sys
from types import SimpleNamespace
from baokit import Client

client, names = Client.from_env(), []
client.observe(SimpleNamespace(on_start=lambda span: names.append(span.name)))
client.lookup_self()
if os.fork() == 0:
    names.clear()
    before = client.stats().attempts
    client.lookup_self()
    print(before, client.stats().attempts, *names, flush=True)
    os._exit(0)
os.wait()
print("opentelemetry" in sys.modules)
"""


def test_forked_child_keeps_observer_and_has_own_stats(baokit_server: DevServer) -> None:
    assert run(FORK, baokit_server) == ["0 1 baokit.lookup_self GET", "False"]


EXIT = """
import asyncio, threading
from types import SimpleNamespace
from baokit import AsyncClient, Client

busy = threading.Semaphore(0)
blocking, concurrent = Client.from_env(), AsyncClient.from_env()
for client in (blocking, concurrent):
    client.observe(SimpleNamespace(on_start=lambda span: sum(range(10_000)), on_end=lambda span, outcome: busy.release()))

def block():
    while True:
        blocking.lookup_self()

async def main():
    tasks = [asyncio.create_task(concurrent.lookup_self()) for _ in range(50)]
    await tasks[0]

threading.Thread(target=block, daemon=True).start()
busy.acquire()
asyncio.run(main())
"""


def test_exit_during_observed_calls_is_clean(baokit_server: DevServer) -> None:
    assert run(EXIT, baokit_server) == []
