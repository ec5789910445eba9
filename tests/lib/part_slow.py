"""The `slow-links` suites: each language's transport on a real OpenBao, behind a link that `shaping` makes slow.

They use the runners of tests/parity with default settings, unless a case has a timeout. All cases mostly wait, so they
overlap and use real times. `slow-links` also runs the command on a narrow link, and counts round trips and connections.
"""

import json
import select
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

import built
import jvm
import part_flow
import part_wasm
import servers
import shaping
import swift
from children import ROOT, CannotRun, environment, run
from part_parity import FOLDER, Command, Json
from report import Part
from shaping import Meter, Shape, Traffic

SCRIPTS = ROOT / "tests" / "slow"
RUN_LIMIT = 180
# The time between two starts, so that a runner's own work doesn't add to the delays of the others.
STAGGER = 0.3
POLICY = 'path "secret/*" { capabilities = ["create", "read", "update"] }'

NARROW_LINK = Shape(setup=0.1, latency=0.05, shared_bits_per_second=1_000_000)
LARGE_VALUES = {f"large-{number}": f"{number:02}" * 40_000 for number in range(50)}
# Folders, by title. The command reads the secrets in the order of their names.
EXPORTS = {
    "an export of 50 values of 80 KB at 1 Mbit/s": LARGE_VALUES,
    "an export of 40 small values and 50 of 80 KB at 1 Mbit/s": {**{f"first-{n}": "small" for n in range(40)}, **LARGE_VALUES},
    "an export of a small value and 50 of 80 KB at 1 Mbit/s": {"first": "small", **LARGE_VALUES},
}

# With a handshake, the first response takes 0.6 s, which is slow enough to cause a liveness query.
ROUND_TRIP = 0.2
DISTANT_LINK = Shape(setup=ROUND_TRIP, latency=ROUND_TRIP / 2)
SMALL_VALUES = {f"small-{number}": f"value-{number}" for number in range(30)}
# A client that is descheduled while it sends its requests splits a trip in two, so the best attempt counts.
ATTEMPTS = 4
# A call that takes this many seconds longer than its trips has met a busy machine, which can split a trip in every attempt.
BUSY_DELAY = 0.15
# Seconds between two calls, in which handshakes and liveness queries finish. It is as long as core's `SHORT_LOOKUP_DELAY`,
# so that the second call looks up the token, however quick the first one was.
PAUSE = 2


class Case(NamedTuple):
    shape: Shape
    size: int = 10
    """The length of the secret's value."""
    secret_id_uses: int | None = None
    """Logs in with a secret ID that has this many uses, or no limit if it is 0. `None` supplies a token instead."""
    timeout: int | None = None
    writes: bool = False
    needs_tls: bool = False


CASES = {
    "a handshake of 2.5 s": Case(Shape(setup=2.5), needs_tls=True),
    "5 s until a connection carries anything": Case(Shape(setup=5.1)),
    "a round trip of 700 ms": Case(Shape(setup=1.4, latency=0.35), writes=True),
    "a login and a read of 6 s each": Case(Shape(server=6), secret_id_uses=0),
    "a login of 6 s with a single-use secret ID": Case(Shape(server=6), secret_id_uses=1),
    "a read of 6 s with a timeout of 10 s": Case(Shape(server=6), timeout=10),
    "a read of 100 KB at 128 kbit/s": Case(Shape(bits_per_second=128_000), size=100_000),
    "a write of 200 KB at 256 kbit/s": Case(Shape(bits_per_second=256_000), size=200_000, writes=True),
}


class Runner(NamedTuple):
    command: Command
    ca_variable: str = ""
    """The variable that makes it trust the server's CA. Without one, it uses plain HTTP."""


class Goal(NamedTuple):
    """The most that a call may take. A new connection counts as two trips."""

    trips: int
    connections: int


# A liveness query may open a connection beside each request that waits for a handshake.
FIRST_READS = {"the second read reuses the connection": Goal(trips=4, connections=2)}
READ_MANY = {"a new client": Goal(trips=6, connections=32), "a connected client": Goal(trips=1, connections=0)}


def slow_links(part: Part) -> None:
    """reads, writes and logins on a real server behind slow links, in Rust, Python and JavaScript"""
    npm = part_wasm.package(part)
    python = ["env", f"PYTHONPATH={part_flow.with_hvac_and_fastapi()['PYTHONPATH']}", sys.executable]
    programs = built.programs("parity-runner", "baokit")
    with tempfile.TemporaryDirectory() as project, _server(has_tls=True) as server:
        shutil.copytree(npm, Path(project, "node_modules", "baokit"))
        node = ["node", shutil.copy(FOLDER / "runner.mjs", project)]
        runners = {
            "rust": Runner([programs / "parity-runner"], "OPENBAO_CACERT"),
            "python": Runner([*python, str(FOLDER / "runner.py"), "blocking"], "OPENBAO_CACERT"),
            "fetch": Runner(node, "NODE_EXTRA_CA_CERTS"),
            "node-http": Runner(node, "OPENBAO_CACERT"),
        }
        node_reader = ["node", shutil.copy(SCRIPTS / "read-many.mjs", project)]
        readers = {
            "python": Runner([*python, str(SCRIPTS / "read_many.py")], "OPENBAO_CACERT"),
            "fetch": Runner(node_reader, "NODE_EXTRA_CA_CERTS"),
            "node-http": Runner(node_reader, "OPENBAO_CACERT"),
        }
        command = Runner([programs / "baokit"], "OPENBAO_CACERT")
        exports = {
            f"the command, {title}": partial(server.export, command, f"export-{number}", values)
            for number, (title, values) in enumerate(EXPORTS.items())
        }
        _run_all(part, exports | _cases(server, runners), STAGGER)

        # These run alone, because other work would add trips.
        uris = server.store("distant", SMALL_VALUES)
        for name in ("rust", "python"):
            _check_trips(part, name, FIRST_READS, partial(server.first_reads, runners[name], uris))
        for name, reader in readers.items():
            _check_trips(part, f"{name}, read_many of 30", READ_MANY, partial(server.read_many, reader, uris))


def slow_links_mobile(part: Part) -> None:
    """like slow-links, in Kotlin over OkHttp and in Swift"""
    kotlin = [*jvm.application(part, FOLDER / "kotlin", "parity"), "RunnerKt"]
    swift_runner = swift.command(swift.build(FOLDER / "swift") / "parity-runner")
    with _server(has_tls=False) as server:
        _run_all(part, _cases(server, {"okhttp": Runner(kotlin), "urlsession": Runner(swift_runner)}), 5 * STAGGER)


def _cases(server: _Server, runners: dict[str, Runner]) -> dict[str, Callable[[], str]]:
    cases = [(f"{name}, {title}", runner, case) for name, runner in runners.items() for title, case in CASES.items()]
    return {
        title: partial(server.run, runner, case, f"case-{number}")
        for number, (title, runner, case) in enumerate(cases)
        if server.ca or not case.needs_tls
    }


def _run_all(part: Part, tests: dict[str, Callable[[], str]], stagger: float) -> None:
    """Runs the tests concurrently. Each returns what went wrong, if anything."""
    with ThreadPoolExecutor(len(tests)) as pool:
        results = {}
        for title, test in tests.items():
            results[title] = pool.submit(test)
            time.sleep(stagger)
        for title, result in results.items():
            part.verdict(title, result.result())


def _check_trips(part: Part, title: str, goals: dict[str, Goal], measure: Callable[[], list[Traffic]]) -> None:
    """Checks that each call of `measure` meets its goal in some attempt.

    If the machine was busy in any attempt, only the calls' results count. Core's tests have the exact trips, on a
    virtual clock.
    """
    missed = dict(goals)
    was_busy = False
    for _ in range(ATTEMPTS):
        for (call, goal), traffic in zip(goals.items(), measure(), strict=True):
            was_busy |= traffic.seconds >= traffic.trips * ROUND_TRIP + BUSY_DELAY
            print(f"{title}, {call}: {traffic.trips} trips, {traffic.connections} new connections, {traffic.seconds:.2f} s")
            if 0 < traffic.trips <= goal.trips and traffic.connections <= goal.connections:
                missed.pop(call, None)
        if not missed:
            break
    for call, goal in goals.items():
        if call in missed and was_busy:
            print(f"{title}, {call}: not compared, because the machine is busy")
            part.skipped += 1
        else:
            part.verdict(f"{title}, {call}", call in missed and f"each of {ATTEMPTS} attempts exceeded {goal}")


@contextmanager
def _server(*, has_tls: bool) -> Iterator[_Server]:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        with servers.real_tls_server(folder) if has_tls else servers.real_server() as url:
            yield _Server(url, folder / "vault-ca.pem" if has_tls else None, folder)


class _Server:
    def __init__(self, url: str, ca: Path | None, folder: Path) -> None:
        self.url, self.ca, self.folder = url, ca, folder
        self.request("sys/policies/acl/slow", {"policy": POLICY})
        self.request("sys/auth/approle", {"type": "approle"})
        self.request("auth/approle/role/slow", {"token_policies": ["slow"]})
        self.request("auth/approle/role/slow/role-id", {"role_id": "slow"})

    def request(self, path: str, body: Json | None = None) -> str:
        return servers.request(f"{self.url}/v1/{path}", body, ca=self.ca)

    def settings(self, case: Case) -> dict[str, str]:
        """Returns the variables with the case's credential and timeout."""
        timeout = {"OPENBAO_TIMEOUT": str(case.timeout)} if case.timeout else {}
        if case.secret_id_uses is None:
            return {"OPENBAO_TOKEN": "root", **timeout}
        issued = json.loads(self.request("auth/approle/role/slow/secret-id", {"num_uses": case.secret_id_uses}))["data"]
        return {"OPENBAO_ROLE_ID": "slow", "OPENBAO_SECRET_ID": issued["secret_id"], **timeout}

    def store(self, folder: str, values: dict[str, str]) -> dict[str, str]:
        """Writes each value to a secret in `folder`. Returns the values by URI."""
        for name, value in values.items():
            self.request(f"secret/data/{folder}/{name}", {"data": {"a": value}})
        return {f"openbao+kv2://secret/{folder}/{name}#a": value for name, value in values.items()}

    @contextmanager
    def link(self, runner: Runner, case: Case, meter: Meter | None = None) -> Iterator[dict[str, str]]:
        """Yields the variables with which `runner` reaches the server through the case's link."""
        settings = self.settings(case)
        trust = {runner.ca_variable: str(self.ca)} if self.ca else {}
        address = urlsplit(self.url)
        with shaping.proxy(address.port or 0, case.shape, meter) as port:
            yield {"OPENBAO_URL": f"{address.scheme}://127.0.0.1:{port}", "TENANT_ALLOWED_MOUNTS": "secret", **settings, **trust}

    def run(self, runner: Runner, case: Case, name: str) -> str:
        """Runs a case on the secret `name`. Returns what went wrong, if anything."""
        uri, value = f"openbao+kv2://secret/{name}", {"a": "x" * case.size}
        self.request(f"secret/data/{name}", {"data": {"a": "old"} if case.writes else value})
        steps = self.folder / f"{name}.json"
        steps.write_text(json.dumps([{"op": "write", "args": [uri, value]} if case.writes else {"op": "read", "args": [uri]}]))
        with self.link(runner, case) as env:
            status, output = run([*runner.command, "direct", steps], timeout=RUN_LIMIT, env=env, quiet=True)
        results = [json.loads(line) for line in output.splitlines() if line.startswith("{")]
        field, expected = ("new_version", 2) if case.writes else ("value", value)
        if status != 0 or [result.get(field) for result in results] != [expected]:
            return f"exit status {status}\n{output[-1000:]}"
        stored = json.loads(self.request(f"secret/data/{name}"))["data"]
        is_stored_once = (stored["data"], stored["metadata"]["version"]) == (value, 2 if case.writes else 1)
        return "" if is_stored_once else f"the secret has version {stored['metadata']['version']}, or another value"

    def export(self, command: Runner, folder: str, values: dict[str, str]) -> str:
        """Exports `values` over the narrow link. Returns what went wrong, if anything."""
        self.store(folder, values)
        with self.link(command, Case(NARROW_LINK)) as env:
            status, output = run([*command.command, "export", f"secret/{folder}/"], timeout=RUN_LIMIT, env=env, quiet=True)
        missing = [name for name, value in values.items() if f'"{value}"' not in output]
        return f"exit status {status}, {len(missing)} values missing\n{output[-1000:]}" if status != 0 or missing else ""

    def first_reads(self, runner: Runner, values: dict[str, str]) -> list[Traffic]:
        """Reads the first of the URIs twice in a new process, over the distant link."""
        uri, value = next(iter(values.items()))
        steps = self.folder / "first-reads.json"
        steps.write_text(json.dumps([{"op": "read", "args": [uri]}] * 2))
        meter = Meter()
        with self.link(runner, Case(DISTANT_LINK), meter) as env:
            status, output = run([*runner.command, "direct", steps], timeout=RUN_LIMIT, env=env, quiet=True)
            traffic = meter.take()
        if status != 0 or output.count(f'"{value}"') != 2:
            raise CannotRun(f"the first two reads ended with status {status}\n{output[-1000:]}")
        return [traffic]

    def read_many(self, reader: Runner, values: dict[str, str]) -> list[Traffic]:
        """Reads the URIs three times in a new process, over the distant link. Returns the first and the last traffic."""
        meter = Meter()
        command = [*reader.command, *values]
        with (
            self.link(reader, Case(DISTANT_LINK), meter) as env,
            subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment(env)) as child,
        ):

            def read() -> Traffic:
                assert child.stdout
                meter.take()
                print(file=child.stdin, flush=True)
                line = child.stdout.readline() if select.select([child.stdout], [], [], RUN_LIMIT)[0] else ""
                if line.split() != list(values.values()):
                    raise CannotRun(f"read_many didn't return the values: {line[:1000]}")
                return meter.take()

            try:
                first = read()
                # The second call has one-time costs. It looks up the token, and opens one more connection, because the
                # first call sent one read ahead of the others.
                time.sleep(PAUSE)
                read()
                time.sleep(PAUSE)
                return [first, read()]
            finally:
                child.kill()
