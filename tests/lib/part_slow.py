"""The `slow-links` suites: each language's transport on a real OpenBao, behind a link that `shaping` makes slow.

They use the runners of tests/parity with default settings, unless a case has a timeout. All cases mostly wait, so they
overlap and use real times.
"""

import json
import shutil
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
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
from children import run
from part_parity import FOLDER, Command, Json
from report import Part
from shaping import Shape

RUN_LIMIT = 180
# The time between two starts, so that a runner's own work doesn't add to the delays of the others.
STAGGER = 0.3
POLICY = 'path "secret/*" { capabilities = ["create", "read", "update"] }'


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


def slow_links(part: Part) -> None:
    """reads, writes and logins on a real server behind slow links, in Rust, Python and JavaScript"""
    npm = part_wasm.package(part)
    packages = part_flow.with_hvac_and_fastapi()["PYTHONPATH"]
    with tempfile.TemporaryDirectory() as project:
        shutil.copytree(npm, Path(project, "node_modules", "baokit"))
        node = ["node", shutil.copy(FOLDER / "runner.mjs", project)]
        python = ["env", f"PYTHONPATH={packages}", sys.executable, str(FOLDER / "runner.py"), "blocking"]
        runners = {
            "rust": Runner([built.program("parity-runner")], "OPENBAO_CACERT"),
            "python": Runner(python, "OPENBAO_CACERT"),
            "fetch": Runner(node, "NODE_EXTRA_CA_CERTS"),
            "node-http": Runner(node, "OPENBAO_CACERT"),
        }
        _run_all(part, runners, STAGGER)


def slow_links_mobile(part: Part) -> None:
    """like slow-links, in Kotlin over OkHttp and in Swift"""
    kotlin = [*jvm.application(part, FOLDER / "kotlin", "parity"), "RunnerKt"]
    swift_runner = swift.command(swift.build(FOLDER / "swift") / "parity-runner")
    _run_all(part, {"okhttp": Runner(kotlin), "urlsession": Runner(swift_runner)}, 5 * STAGGER)


def _run_all(part: Part, runners: dict[str, Runner], stagger: float) -> None:
    has_tls = all(runner.ca_variable for runner in runners.values())
    cases = [(f"{name}, {title}", runner, case) for name, runner in runners.items() for title, case in CASES.items()]
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        ca = folder / "vault-ca.pem" if has_tls else None
        url = stack.enter_context(servers.real_tls_server(folder) if has_tls else servers.real_server())
        server = _Server(url, ca, folder)
        pool = stack.enter_context(ThreadPoolExecutor(len(cases)))
        results = {}
        for number, (title, runner, case) in enumerate(cases):
            if has_tls or not case.needs_tls:
                results[title] = pool.submit(server.run, runner, case, f"case-{number}")
                time.sleep(stagger)
        for title, result in results.items():
            part.verdict(title, result.result())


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

    def run(self, runner: Runner, case: Case, name: str) -> str:
        """Runs a case on the secret `name`. Returns what went wrong, if anything."""
        uri, value = f"openbao+kv2://secret/{name}", {"a": "x" * case.size}
        self.request(f"secret/data/{name}", {"data": {"a": "old"} if case.writes else value})
        steps = self.folder / f"{name}.json"
        steps.write_text(json.dumps([{"op": "write", "args": [uri, value]} if case.writes else {"op": "read", "args": [uri]}]))
        settings = self.settings(case)
        trust = {runner.ca_variable: str(self.ca)} if self.ca else {}
        address = urlsplit(self.url)
        with shaping.proxy(address.port or 0, case.shape) as port:
            env = {"OPENBAO_URL": f"{address.scheme}://127.0.0.1:{port}", "TENANT_ALLOWED_MOUNTS": "secret", **settings, **trust}
            status, output = run([*runner.command, "direct", steps], timeout=RUN_LIMIT, env=env, quiet=True)
        results = [json.loads(line) for line in output.splitlines() if line.startswith("{")]
        field, expected = ("new_version", 2) if case.writes else ("value", value)
        if status != 0 or [result.get(field) for result in results] != [expected]:
            return f"exit status {status}\n{output[-1000:]}"
        stored = json.loads(self.request(f"secret/data/{name}"))["data"]
        is_stored_once = (stored["data"], stored["metadata"]["version"]) == (value, 2 if case.writes else 1)
        return "" if is_stored_once else f"the secret has version {stored['metadata']['version']}, or another value"
