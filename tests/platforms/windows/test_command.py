"""baokit.exe: variable names, exit codes, descendants and files."""

import _winapi
import json
import os
import queue
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from baokit import Client
from baokit.testing import DevServer

COMMAND = os.environ["TEST_COMMAND"]
URI = "openbao+kv2://secret/app"
LIMIT = 60
WATCH = ["--watch", "--interval", "1s"]
MODES = pytest.mark.parametrize("mode", [[], ["--stop-timeout", "10s"]], ids=["plain", "supervised"])

# Unlike os.environ, nt.environ keeps the case of the names.
PRINT_VARIABLES = "import json, nt; print(json.dumps(nt.environ))"
# Prints the ID of a process whose parent has exited, so that it is no longer in the tree below the command.
START_ORPHAN = """
import subprocess, sys
start = '''
import subprocess, sys
print(subprocess.Popen([sys.executable, "-c", "import time; time.sleep(300)"], stdout=subprocess.DEVNULL).pid)
'''
print(int(subprocess.check_output([sys.executable, "-c", start], stdin=subprocess.DEVNULL)), flush=True)
input()
"""
# Python opens files without FILE_SHARE_DELETE, as most applications do, so they can't be replaced or removed.
HOLD_FILE = """
import os
file = open(os.environ["KEY"])
print(file.name, file.read(), sep="\\n", flush=True)
input()
"""
AWAIT_CHANGE = """
import pathlib, time
path = pathlib.Path(file.name)
file.close()
time.sleep(4)
print(path.read_text())
"""


def python(code: str) -> list[str]:
    return ["--", sys.executable, "-S", "-c", code]


def baokit(*arguments: str | Path, env: dict[str, str] | None = None) -> subprocess.CompletedProcess[str]:
    """Runs the command. The variables in `env` keep the case of their names."""
    env = env or {}
    inherited = {name: value for name, value in os.environ.items() if name not in map(str.upper, env)}
    return subprocess.run(
        [COMMAND, *arguments], env=inherited | env, input="", capture_output=True, encoding="utf-8", timeout=LIMIT, check=False
    )


def variables(*options: str | Path, env: dict[str, str]) -> dict[str, str]:
    """Returns the variables that `baokit run` passes to its command, with their names in upper case."""
    done = baokit("run", *options, *python(PRINT_VARIABLES), env=env)
    assert done.returncode == 0, done.stderr
    found = json.loads(done.stdout)
    folded = {name.upper(): value for name, value in found.items()}
    assert len(folded) == len(found), sorted(found)
    return folded


def lower_case(env: dict[str, str]) -> dict[str, str]:
    return {name.lower(): value for name, value in env.items()}


class Running:
    """A `baokit run` whose command exits when it reads a line."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process
        self.lines: queue.Queue[str] = queue.Queue()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        for line in self.process.stdout:
            self.lines.put(line.rstrip("\n"))

    def line(self) -> str:
        return self.lines.get(timeout=LIMIT)

    def send(self) -> None:
        print(file=self.process.stdin, flush=True)

    def finish(self) -> int:
        self.send()
        return self.process.wait(LIMIT)


Start = Callable[..., Running]


@pytest.fixture
def start(baokit_server: DevServer) -> Iterator[Start]:
    with ExitStack() as stack:

        def start(*arguments: str, **env: str) -> Running:
            env = {**os.environ, **baokit_server.env, **env}
            process = subprocess.Popen(
                [COMMAND, "run", *arguments], env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
            )
            stack.callback(process.kill)
            return Running(process)

        yield start


class Descendant:
    """A handle of a running process, which stays valid after the process has exited."""

    def __init__(self, process_id: str) -> None:
        self.handle = _winapi.OpenProcess(_winapi.SYNCHRONIZE, False, int(process_id))
        assert not self.has_exited(seconds=0)

    def has_exited(self, seconds: int = 10) -> bool:
        return _winapi.WaitForSingleObject(self.handle, seconds * 1000) == _winapi.WAIT_OBJECT_0


def test_quickstart_passes() -> None:
    done = baokit("quickstart")
    assert done.returncode == 0, done.stderr


def test_secret_is_read_over_tls(real_server: dict[str, str]) -> None:
    with Client.from_env(real_server) as client:
        client.write("openbao+kv2://secret/command#password", 'p@ss "wörd" %PATH%')
    env = {**real_server, "PASSWORD": "openbao+kv2://secret/command#password"}
    assert variables("--render-all", env=env)["PASSWORD"] == 'p@ss "wörd" %PATH%'


def test_dev_server_replaces_credentials_in_lower_case() -> None:
    with DevServer(root_token="canary-token") as other:
        inherited = {"openbao_url": other.url, "openbao_token": "canary-token", "Vault_Token": "canary-token"}
        found = variables("--dev", "--keep-credentials", env=inherited)
        assert found["OPENBAO_ADDR"] and other.url not in found.values()
        assert "canary-token" not in found.values()
        done = baokit("dev-server", *python(PRINT_VARIABLES), env=inherited)
        assert done.returncode == 0, done.stderr
        assert "canary-token" not in done.stdout
        assert other.requests == []


def test_credentials_in_lower_case_are_used_and_removed(baokit_server: DevServer, client: Client) -> None:
    client.write(f"{URI}#password", "one")
    found = variables("--render", "PASSWORD", env={**lower_case(baokit_server.env), "password": f"{URI}#password"})
    assert found["PASSWORD"] == "one"
    assert "OPENBAO_TOKEN" not in found


def test_env_file_replaces_path_in_another_case(tmp_path: Path) -> None:
    (tmp_path / "greet.cmd").write_text("@echo hello\n")
    (tmp_path / "app.env").write_text(f"PATH='{tmp_path}'\n")
    options, env = ["--env-file", tmp_path / "app.env"], {"Path": os.environ["PATH"]}
    assert variables(*options, env=env)["PATH"] == str(tmp_path)
    done = baokit("run", *options, "--", "greet", env=env)
    assert done.stdout.strip() == "hello", done.stderr


@pytest.mark.parametrize("options", [[], ["--keep-case"]], ids=["upper case", "kept case"])
@pytest.mark.parametrize("key", ["COR_PROFILER_PATH", "PSModulePath", "Path"])
def test_from_refuses_reserved_name(baokit_server: DevServer, client: Client, key: str, options: list[str]) -> None:
    client.write(URI, {key: "value"})
    done = baokit("run", "--from", URI, *options, *python("print('started')"), env=baokit_server.env)
    assert (done.returncode, done.stdout) == (2, "")
    assert "--allow" in done.stderr


@MODES
@pytest.mark.parametrize("code", [3, 256, 3010, 0xC0000005])
def test_exit_code_keeps_all_bits(mode: list[str], code: int) -> None:
    assert baokit("run", *mode, *python(f"import _winapi; _winapi.ExitProcess({code})")).returncode == code


@MODES
def test_missing_command_exits_with_127(mode: list[str]) -> None:
    assert baokit("run", *mode, "--", "no-such-command").returncode == 127


@MODES
def test_descendant_ends_with_the_command(start: Start, mode: list[str]) -> None:
    running = start(*mode, *python(START_ORPHAN))
    descendant = Descendant(running.line())
    assert running.finish() == 0
    assert descendant.has_exited()


@MODES
def test_descendant_ends_if_baokit_is_killed(start: Start, mode: list[str]) -> None:
    running = start(*mode, *python(START_ORPHAN))
    descendant = Descendant(running.line())
    running.process.kill()
    assert descendant.has_exited()


def test_descendant_ends_before_a_restart(start: Start, client: Client) -> None:
    client.write(f"{URI}#password", "one")
    running = start(*WATCH, "--render-all", *python(START_ORPHAN), PASSWORD=f"{URI}#password")
    descendant = Descendant(running.line())
    client.write(f"{URI}#password", "two")
    running.line()
    assert descendant.has_exited(seconds=0)
    assert running.finish() == 0


def test_open_file_is_replaced_and_removed(start: Start, client: Client) -> None:
    client.write(f"{URI}#key", "one")
    running = start(*WATCH, "--file", f"KEY={URI}#key", *python(HOLD_FILE))
    path = Path(running.line())
    assert running.line() == "one"
    for value in ("two", "three"):
        client.write(f"{URI}#key", value)
        assert [running.line(), running.line()] == [str(path), value]
    assert list(path.parent.iterdir()) == [path]
    assert running.finish() == 0
    assert not path.parent.exists()


def test_file_that_another_process_has_open_briefly_is_replaced(start: Start, client: Client) -> None:
    client.write(f"{URI}#key", "one")
    running = start(*WATCH, "--file", f"KEY={URI}#key", *python("import os; print(os.getpid())" + HOLD_FILE))
    command, path = Descendant(running.line()), running.line()
    assert running.line() == "one"
    with open(path):
        client.write(f"{URI}#key", "two")
        assert command.has_exited()
        time.sleep(0.3)
    assert [running.line() for _ in range(3)][1:] == [path, "two"]


def test_file_is_replaced_after_it_is_closed_without_a_signal(start: Start, client: Client) -> None:
    client.write(f"{URI}#key", "one")
    running = start(*WATCH, "--signal", "none", "--file", f"KEY={URI}#key", *python(HOLD_FILE + AWAIT_CHANGE))
    running.line()
    assert running.line() == "one"
    client.write(f"{URI}#key", "two")
    time.sleep(4)
    running.send()
    assert running.line() == "two"
