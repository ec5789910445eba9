"""baokit under production application servers, workers and event loops, run as separate processes."""

import ast
import asyncio
import os
import re
import shutil
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest
from conftest import ROOT, Silent, app_role
from prerequisites import require_packages

import baokit
from baokit import AsyncClient, BaokitError, Client
from baokit.testing import DevServer

URI = "openbao+kv2://secret/hosts"
# Generous enough for a busy machine. Passing tests never wait this long.
LIMIT = 60
COUNT = 20

# A module-level client that is used before the server forks, as is typical in Flask and Django applications.
APPLICATION = f"""
import os
from baokit import BaokitError, Client

client = Client.from_env(revoke_on_close=True)
kv2 = client.kv2("secret")
client.read("{URI}/0")

def application(environ, start_response):
    name = environ["PATH_INFO"].strip("/")
    if name == "slow":
        try:
            with Client(url=os.environ["SILENT_URL"], token="t", timeout=6) as other:
                other.lookup_self()
        except BaokitError as error:
            result = error.code
    else:
        result = client.read(f"{URI}/{{name}}").expose()["a"] + " " + kv2.read(f"hosts/{{name}}").expose()["a"]
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [f"{{result}} {{os.getpid()}}".encode()]
"""


def environment(role: dict[str, Any]) -> dict[str, str]:
    names = {"url": "OPENBAO_URL", "role_id": "OPENBAO_ROLE_ID", "secret_id": "OPENBAO_SECRET_ID"}
    return {**os.environ, "TENANT_ALLOWED_MOUNTS": "secret", **{name: role[key] for key, name in names.items()}}


@pytest.fixture
def role(baokit_server: DevServer) -> dict[str, Any]:
    """Writes some distinct secrets, and returns AppRole settings for reading them."""
    role = app_role(baokit_server.url)
    with Client(**role) as client:
        for number in range(COUNT):
            client.write(f"{URI}/{number}", {"a": f"value-{number}"})
    baokit_server.clear_requests()
    return role


def sent(server: DevServer, target: str) -> int:
    return sum(it.target == target for it in server.requests)


@contextmanager
def running(command: list[str], folder: Path, env: dict[str, str], ready: str) -> Iterator[re.Match[str]]:
    """Runs `command`, and yields the match once its output matches `ready`."""
    log = folder / "log"
    with open(log, "w") as output:
        child = subprocess.Popen(command, cwd=folder, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT)
    try:
        end = time.monotonic() + LIMIT
        while not (found := re.search(ready, log.read_text())):
            assert child.poll() is None and time.monotonic() < end, log.read_text()
            time.sleep(0.05)
        yield found
        child.terminate()
        child.wait(LIMIT)
    finally:
        child.kill()
        child.wait()


def get(url: str, name: str) -> list[str]:
    """Returns the response body, split into words."""
    try:
        with urllib.request.urlopen(f"{url}/{name}", timeout=LIMIT) as response:
            return response.read().decode().split()
    except urllib.error.HTTPError as error:
        pytest.fail(f"{name}: {error.code} {error.read().decode()}")


GUNICORN = [sys.executable, "-m", "gunicorn", "--bind=127.0.0.1:0", "--workers=2", "application"]
SERVERS = {
    "gunicorn": [*GUNICORN, "--preload", "--threads=4"],
    "gunicorn with gevent": [*GUNICORN, "--preload", "--worker-class=gevent"],
    "uwsgi": [
        shutil.which("uwsgi", path=os.path.dirname(sys.executable)) or "uwsgi",
        "--http-socket=127.0.0.1:0", "--master", "--processes=2", "--threads=4", "--wsgi-file=application.py", "--die-on-term",
    ],
}


@pytest.mark.parametrize("server", SERVERS)
def test_prefork_workers_log_in_separately_and_read_correct_values(
    server: str, baokit_server: DevServer, role: dict[str, Any], tmp_path: Path
) -> None:
    """Each worker has its own connections and token, so responses aren't mixed up and no token is lost."""
    require_packages("gunicorn", "gevent", "pyuwsgi")
    (tmp_path / "application.py").write_text(APPLICATION)
    ready = r"Listening at: http://([0-9.:]+).*[^$]*(?:Booting worker.*[^$]*){2}"
    if server == "uwsgi":
        ready = r"bound to TCP address ([0-9.:]+)[^$]*worker 2"
    with running(SERVERS[server], tmp_path, environment(role), ready) as found, ThreadPoolExecutor(8) as pool:
        url = f"http://{found[1]}"
        names, workers = [str(number) for number in range(COUNT)] * 20, set()
        for name, (value, same, worker) in zip(names, pool.map(lambda name: get(url, name), names), strict=True):
            assert (value, same) == (f"value-{name}", f"value-{name}")
            workers.add(worker)
        assert len(workers) == 2
        # One login for the parent and one for each worker.
        assert sent(baokit_server, "/v1/auth/approle/login") == 3


def test_slow_call_does_not_block_gevent_worker(
    baokit_server: DevServer, role: dict[str, Any], silent: Silent, tmp_path: Path
) -> None:
    """Other requests are served meanwhile, and gunicorn's worker timeout doesn't fire."""
    require_packages("gunicorn", "gevent")
    (tmp_path / "application.py").write_text(APPLICATION)
    command = [*GUNICORN, "--worker-class=gevent", "--workers=1", "--timeout=3"]
    env = {**environment(role), "SILENT_URL": silent.url}
    with running(command, tmp_path, env, r"Listening at: (\S+)") as found, ThreadPoolExecutor(COUNT) as pool:
        # Start more calls than gevent's thread pool has threads.
        slow = [pool.submit(get, found[1], "slow") for _ in range(COUNT)]
        assert silent.asked.wait(LIMIT)
        value, _, worker = get(found[1], "1")
        assert value == "value-1" and not any(it.done() for it in slow)
        assert {tuple(it.result()) for it in slow} == {("DEADLINE_EXCEEDED", worker)}


POOL_APPLICATION = """
import sqlite3
from sqlalchemy import QueuePool, create_engine, text
from baokit import Client
from baokit.sqlalchemy import use_credential

engine = create_engine("sqlite://", poolclass=QueuePool)
engine.dialect.connect = lambda *_, **__: sqlite3.connect(":memory:", check_same_thread=False)
use_credential(engine, Client.from_env(), "openbao+kv2://secret/db")

def application(environ, start_response):
    with engine.connect() as connection:
        start_response("200 OK", [])
        return [connection.scalar(text("SELECT 'ok'")).encode()]
"""


def test_first_requests_of_a_preloaded_gevent_worker_share_a_pool(role: dict[str, Any], tmp_path: Path) -> None:
    """The engine's lock is native, because gevent patches threading only after the fork."""
    require_packages("gunicorn", "gevent", "sqlalchemy")
    with Client(**role) as client:
        client.write("openbao+kv2://secret/db", {"username": "app", "password": "static"})
    (tmp_path / "application.py").write_text(POOL_APPLICATION)
    command = [*SERVERS["gunicorn with gevent"], "--workers=1"]
    with running(command, tmp_path, environment(role), r"Listening at: (\S+)") as found, ThreadPoolExecutor(8) as pool:
        assert list(pool.map(get, [found[1]] * 8, "12345678")) == [["ok"]] * 8


def test_bundlers_can_find_every_module_that_the_native_module_imports() -> None:
    sources = "".join(file.read_text() for file in (Path(__file__).parents[1] / "src").glob("*.rs"))
    needed = set(re.findall(r'import\((?:py, )?"baokit\.(\w+)"', sources))
    statements = ast.walk(ast.parse(Path(baokit.__file__).read_text()))
    imported = {alias.name for it in statements if isinstance(it, ast.ImportFrom) and not it.module for alias in it.names}
    assert "_coroutine" in needed and needed <= imported


def test_gevent_timeout_cancels_request(silent: Silent) -> None:
    """Other threads log during the test, which must not disturb the calls."""
    require_packages("gevent")
    program = f"""
from gevent import monkey; monkey.patch_all()
import gevent, logging
from baokit import Client
logging.basicConfig(level=logging.DEBUG)
with Client(url={silent.url!r}, token="t") as client:
    try:
        with gevent.Timeout(0.5):
            client.lookup_self()
    except gevent.Timeout:
        print("given up", flush=True)
    gevent.sleep(60)
"""
    child = subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    try:
        assert child.stdout.readline() == "given up\n"
        # The process is still running, so it was the timeout that closed the connection.
        assert silent.left.wait(LIMIT) and child.poll() is None
    finally:
        child.kill()
        child.wait()
        child.stdout.close()


def test_celery_workers_read_secrets(baokit_server: DevServer, role: dict[str, Any], tmp_path: Path) -> None:
    """Forking also covers Celery, whose prefork workers are forked processes."""
    require_packages("celery")
    (tmp_path / "application.py").write_text(APPLICATION)
    (tmp_path / "tasks.py").write_text("""
import os
from celery import Celery
from application import client

app = Celery("tasks", broker="filesystem://", backend="file://results")
app.conf.broker_transport_options = {"data_folder_in": "queue", "data_folder_out": "queue", "control_folder": "control"}

@app.task
def read(name):
    return client.read(f"openbao+kv2://secret/hosts/{name}").expose()["a"], os.getpid()
""")
    for folder in ("queue", "control", "results"):
        (tmp_path / folder).mkdir()
    worker = [sys.executable, "-m", "celery", "--app=tasks", "worker", "--pool=prefork", "--concurrency=2", "--loglevel=INFO"]
    script = f"""
from tasks import read
tasks = [(name, read.delay(name)) for name in range({COUNT})]
results = [(name, *task.get(timeout={LIMIT})) for name, task in tasks]
assert all(value == f"value-{{name}}" for name, value, _ in results), results
print(len({{worker for _, _, worker in results}}))
"""
    env = environment(role)
    with running(worker, tmp_path, env, r"celery@.* ready"):
        command = [sys.executable, "-c", script]
        done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=2 * LIMIT)
    assert (done.returncode, done.stderr) == (0, "") and int(done.stdout) in (1, 2)


def test_client_is_reusable_across_event_loops(baokit_server: DevServer, role: dict[str, Any]) -> None:
    async def some() -> list[str]:
        return [it.expose()["a"] for it in await asyncio.gather(*(client.read(f"{URI}/{name}") for name in range(COUNT)))]

    client = AsyncClient(**role)
    for _ in range(5):
        assert asyncio.run(some()) == [f"value-{name}" for name in range(COUNT)]
    class Limited(asyncio.SelectorEventLoop):
        """Can't watch file descriptors, like the default loop on Windows."""

        def add_reader(self, *_: object) -> None:
            raise NotImplementedError

    with closing(Limited()) as loop:
        assert len(loop.run_until_complete(some())) == COUNT
    assert sent(baokit_server, "/v1/auth/approle/login") == 1
    client.close()


def test_windows_event_loop_is_supported(baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    """On Windows the loop can't watch a pipe, and the inbox has no file descriptor."""
    class Loop(asyncio.SelectorEventLoop):
        def add_reader(self, *_: object) -> None:
            raise AttributeError

    monkeypatch.setattr(sys, "platform", "win32")
    with closing(Loop()) as loop:
        loop.run_until_complete(AsyncClient.from_env(baokit_server.env).lookup_self())


def test_first_client_survives_a_garbage_collection_on_another_thread() -> None:
    program = """
import gc, sys, threading
from baokit import Client

def collect():
    while True:
        gc.collect(0)

sys.setswitchinterval(1e-6)
threading.Thread(target=collect, daemon=True).start()
Client(url="http://127.0.0.1:1", token="unused")
"""
    for _ in range(20):
        subprocess.run([sys.executable, "-c", program], check=True, timeout=LIMIT)


def test_client_survives_a_garbage_collection_during_its_allocation() -> None:
    program = """
import gc
from baokit import Client

for threshold in range(1, 8):
    gc.set_threshold(threshold)
    clients = [Client(url="http://127.0.0.1:1", token="unused") for _ in range(200)]
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=LIMIT)


def test_module_keeps_the_gil_enabled() -> None:
    """Forks and the garbage collector are only safe with the GIL; see process.rs."""
    assert getattr(sys, "_is_gil_enabled", lambda: True)()
    # Only a free-threaded interpreter acts on the declaration, and other builds omit it, so check the source too.
    assert "#[pyo3::pymodule(gil_used = true)]" in (ROOT / "python" / "src" / "lib.rs").read_text()


def test_package_can_be_reloaded() -> None:
    """IPython reloads modules this way with `autoreload`."""
    program = "import importlib, baokit; importlib.reload(baokit); print(baokit.Names.__name__, hasattr(baokit, 'DevServer'))"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=LIMIT)
    assert (done.stdout, done.stderr) == ("Names False\n", "")


def test_trio_calls_complete_and_can_be_cancelled(baokit_server: DevServer, role: dict[str, Any], silent: Silent) -> None:
    require_packages("trio")
    import trio


    async def read(client: AsyncClient, name: int, results: dict[int, str]) -> None:
        results[name] = (await client.read(f"{URI}/{name}")).expose()["a"]

    async def main() -> None:
        results: dict[int, str] = {}
        async with AsyncClient(**role) as client, trio.open_nursery() as nursery:
            for name in range(COUNT):
                nursery.start_soon(read, client, name, results)
        assert results == {name: f"value-{name}" for name in range(COUNT)}
        async with AsyncClient(url=silent.url, token="t") as client:
            with trio.move_on_after(0.5) as scope:
                await client.lookup_self()
            assert scope.cancelled_caught
            assert await trio.to_thread.run_sync(silent.left.wait, LIMIT), "the request is still running"
            with pytest.raises(BaokitError) as caught:
                await client.lookup_self(timeout=0.5)
            assert caught.value.code == "DEADLINE_EXCEEDED"

    trio.run(main)


def test_import_in_second_interpreter_fails() -> None:
    """mod_wsgi runs each application in a subinterpreter. Only the first can import baokit, and the process exits cleanly."""
    program = """
import _interpreters, warnings
warnings.filterwarnings("ignore", "remaining subinterpreters")
create = lambda: _interpreters.create("legacy")
run = lambda *it: print(_interpreters.exec(*it) or "")
run(create(), '''
import asyncio
from baokit import AsyncClient, BaokitError, Client
settings = dict(url="http://127.0.0.1:1", token="t", timeout=0.5)
try:
    Client(**settings).lookup_self()
except BaokitError as error:
    print("blocking", error.code)
async def main():
    try:
        await AsyncClient(**settings).lookup_self()
    except BaokitError as error:
        print("asyncio", error.code)
asyncio.run(main())
''')
run(create(), '''
try:
    import baokit
except ImportError as error:
    print(error)
''')
"""
    done = subprocess.run([sys.executable, "-u", "-c", program], capture_output=True, text=True, timeout=LIMIT)
    assert (done.returncode, done.stderr) == (0, "")
    first, second, refusal = filter(None, done.stdout.splitlines())
    assert (first, second) == ("blocking SERVER_UNREACHABLE", "asyncio SERVER_UNREACHABLE")
    assert "WSGIApplicationGroup %{GLOBAL}" in refusal


@pytest.mark.skipif(sys.platform != "linux", reason="replaces the DNS resolver with LD_PRELOAD")
def test_hanging_dns_does_not_block_other_clients(baokit_server: DevServer, role: dict[str, Any], tmp_path: Path) -> None:
    """Clients of other servers keep working, no matter how many lookups hang."""
    (tmp_path / "hang.c").write_text("""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>
int getaddrinfo(const char *node, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    if (node && strstr(node, "hangs.invalid")) { sleep(60); return EAI_AGAIN; }
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **) = dlsym(RTLD_NEXT, "getaddrinfo");
    return real(node, service, hints, found);
}
""")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", "hang.so", "hang.c", "-ldl"], cwd=tmp_path, check=True, timeout=LIMIT)
    program = f"""
import asyncio
from baokit import AsyncClient

async def main():
    hanging = AsyncClient(url="https://hangs.invalid:8200", token="t", max_concurrent=200)
    tasks = [asyncio.create_task(hanging.lookup_self()) for _ in range(200)]
    await asyncio.sleep(1)
    async with AsyncClient(**{dict(role, url=baokit_server.url.replace('127.0.0.1', 'localhost'))!r}, timeout=10) as client:
        for name in range({COUNT}):
            print((await client.read(f"{URI}/{{name}}")).expose()["a"], flush=True)
    assert not any(task.done() for task in tasks)

asyncio.run(main())
"""
    env = {**os.environ, "LD_PRELOAD": str(tmp_path / "hang.so")}
    done = subprocess.run([sys.executable, "-c", program], env=env, capture_output=True, text=True, timeout=LIMIT)
    # On a busy machine, the hanging client has time to warn that it is retrying.
    assert (done.returncode, [line for line in done.stderr.splitlines() if "hangs.invalid" not in line]) == (0, [])
    assert done.stdout.split() == [f"value-{name}" for name in range(COUNT)]
