"""At the thread limit, calls fail with an error, and everything works again afterwards."""

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import ROOT

from baokit import Client
from baokit.testing import DevServer

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the limit needs LD_PRELOAD and /proc")

Run = Callable[[str], str]
PRELUDE = """
import logging, os, pathlib, time
from baokit import BaokitError, Client
from baokit.testing import DevServer

logging.disable()
limit, url = pathlib.Path(os.environ["THREAD_LIMIT_FILE"]), os.environ["URL"]
by_name = url.replace("127.0.0.1", "localhost")

def fail_and_recover(client, threads):
    limit.write_text(str(threads))
    try:
        client.lookup_self(timeout=1)
    except BaokitError as error:
        print(error)
    limit.unlink()
    for _ in range(100):
        try:
            return client.lookup_self()
        except BaokitError:
            time.sleep(0.1)
    raise SystemExit("the client didn't recover")
"""


@pytest.fixture
def run(tmp_path: Path, baokit_server: DevServer) -> Run:
    """Runs code in a process that can limit its own threads, and returns its output."""
    library = tmp_path / "limit.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, ROOT / "tests/platforms/thread_limit.c"], check=True)
    env = {**os.environ, "LD_PRELOAD": str(library), "THREAD_LIMIT_FILE": str(tmp_path / "limit"), "URL": baokit_server.url}

    def run(code: str) -> str:
        done = subprocess.run([sys.executable, "-c", PRELUDE + code], env=env, capture_output=True, text=True, timeout=40)
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout

    return run


def test_upkeep_resumes(run: Run, client: Client) -> None:
    client.request("POST", "sys/mounts/database", {"type": "database"})
    client.request("POST", "database/roles/app", {"default_ttl": 3600})
    run("""
with DevServer() as first:
    # Only the second node needs a DNS lookup, and so a thread.
    client = Client(urls=[first.url, by_name], token="root", allowed_mounts=["openbao+database:database"], timeout=5)
    setup = Client(url=first.url, token="root")
    setup.request("POST", "sys/mounts/database", {"type": "database"})
    setup.request("POST", "database/roles/app", {"default_ttl": 6, "max_ttl": 6})
    limit.write_text("1")
    kept = client.keep("openbao+database://database/app")
time.sleep(7)
limit.unlink()
for _ in range(200):
    try:
        kept.current()
        break
    except BaokitError:
        time.sleep(0.1)
assert kept.current().generation > 1
""")


@pytest.mark.parametrize("threads", [1, 2, 4])
def test_failed_start_of_the_runtime_is_retried(run: Run, threads: int) -> None:
    assert "LOCAL_IO: the background threads" in run(f"fail_and_recover(Client(url=url, token='root'), {threads})")


@pytest.mark.parametrize("settings", ["url=by_name, token='root'", "url=url, token=lambda: 'root'"])
def test_error_names_the_cause(run: Run, settings: str) -> None:
    output = run(f"Client(url=url, token='root').lookup_self(); fail_and_recover(Client({settings}), 1)")
    assert "could not start a thread" in output


def test_token_file_needs_no_thread(run: Run) -> None:
    run("""
Client(url=url, token="root").lookup_self()
limit.with_name("token").write_text("root")
limit.write_text("1")
Client(url=url, token_file=limit.with_name("token")).lookup_self()
""")
