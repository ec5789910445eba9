"""The `parity` suites: one scenario, directly and through the Secrets API, in every language. See tests/parity."""

from __future__ import annotations

import json
import os
import re
import shutil
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.request import ProxyHandler, Request, build_opener

import built
import part_apps
import part_flow
import part_wasm
import swift
import tools
from children import ROOT, CannotRun, run, server
from ports import free_port
from real_server import real_server

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from report import Part

    Command = Sequence[str | Path]
    Json = dict[str, Any]

FOLDER = ROOT / "tests" / "parity"
START_LIMIT, RUN_LIMIT = 60, 120
POLICY = """
path "secret/*" { capabilities = ["create", "read", "update", "patch", "delete", "list"] }
path "secret/+/+/forbidden" { capabilities = ["deny"] }
"""


def through_api(step: Json) -> Json:
    """Returns a step's expected result through the Secrets API. docs/secrets-api.md lists these differences."""
    want: Json = step["want"]
    if "value" in want:
        return want | {"created_time": "", "custom_metadata": {}}
    if "source_version" in want and "?version=" not in step["args"][0]:
        return want | {"source_version": 0}
    if want.get("created") and want["old_version"] > 0:
        return want | {"created": None}
    if "custom_metadata" in want:
        return want | {"custom_metadata": {"created_by": "caller", "created_at": "TIME", **want["custom_metadata"]}}
    return want


def parity(part: Part) -> None:
    """one scenario directly and through the Secrets API with DPoP, in Rust, Python and JavaScript"""
    npm = part_wasm.package(part)
    if not npm:
        return
    packages = tools.python_packages(part_flow.BINDING / "tests" / "requirements-full.txt")
    python = ["env", f"PYTHONPATH={part_flow.debug_package()}:{packages}", sys.executable, str(FOLDER / "runner.py")]
    with tempfile.TemporaryDirectory() as project:
        shutil.copytree(npm, Path(project, "node_modules", "baokit"))
        runners: dict[str, Command] = {
            "rust": [built.programs("parity-runner") / "parity-runner"],
            "python": [*python, "blocking"],
            "asyncio": [*python, "asyncio"],
            "javascript": ["node", shutil.copy(FOLDER / "runner.mjs", project)],
        }
        _compare(part, runners)


def parity_mobile(part: Part) -> None:
    """like parity, in Kotlin over OkHttp and in Swift"""
    tools.require_linux("it uses the Swift package for Linux")
    part_apps._install_jar(part)
    kotlin = [*part_apps._java(FOLDER / "kotlin", "parity"), "RunnerKt"]
    _compare(part, {"kotlin": kotlin, "swift": swift.command(swift.build(FOLDER / "swift") / "parity-runner")})


def _compare(part: Part, runners: dict[str, Command]) -> None:
    """Runs the scenario with each runner on each route, and checks the results."""
    tools.python_pip()
    if not part.check("tests/openbao/fetch", ["tests/openbao/fetch", "2.7.2"]):
        return
    with tempfile.TemporaryDirectory() as folder, _servers(Path(folder)) as env:
        file = Path(folder, "steps.json")
        for language, command in runners.items():
            for route in ("direct", "api", "keyless"):
                steps = _steps(route, f"openbao+kv2://secret/{language}-{route}")
                file.write_text(json.dumps(steps))
                status, output = run([*command, route, file], timeout=RUN_LIMIT, env=env, quiet=True)
                failure = _differences(steps, output) if status == 0 else f"exit status {status}\n{output}"
                part.verdict(f"{language}, {route}: {len(steps)} steps", failure)


def _steps(route: str, base: str) -> list[Json]:
    """Returns the steps and expected results of a route, for secrets below `base`."""
    steps: list[Json] = json.loads((FOLDER / "scenario.json").read_text("utf-8").replace("@", base))
    if route == "api":
        return [step | {"want": through_api(step)} for step in steps]
    if route == "keyless":
        valid = {step["op"]: step for step in steps if "code" not in step["want"]}
        return [step | {"want": {"code": "AUTHENTICATION_FAILED"}} for step in valid.values()]
    return steps


def _differences(steps: list[Json], output: str) -> str:
    """Describes each result that isn't the expected one. Lines other than JSON objects are log messages."""
    lines = re.sub(r'"\d{4}-\d\d-\d\dT[\d:.]+Z"', '"TIME"', output).splitlines()
    results = [json.loads(line) for line in lines if line.startswith("{")]
    if len(results) != len(steps):
        return f"{len(results)} results\n{output}"
    pairs = zip(steps, results, strict=True)
    return "\n".join(f"{it['op']} {it['args']}: {actual}, not {it['want']}" for it, actual in pairs if actual != it["want"])


@contextmanager
def _servers(folder: Path) -> Iterator[dict[str, str]]:
    """Starts OpenBao, an issuer and the Secrets API. Yields the runners' environment variables."""
    binary = built.programs("secrets-api") / "secrets-api"
    key = {"PRIVATE_KEY": str(folder / "private.der"), "PUBLIC_KEY": str(folder / "public.der")}
    with ExitStack() as running:
        url = running.enter_context(real_server())
        _post(f"{url}/v1/sys/policies/acl/parity", {"policy": POLICY})
        _post(f"{url}/v1/auth/token/create", {"id": "parity", "policies": ["parity"]})
        direct = {"OPENBAO_URL": url, "OPENBAO_TOKEN": "parity", "TENANT_ALLOWED_MOUNTS": "secret"}

        _, log = running.enter_context(server(["node", FOLDER / "issuer.mjs"], env=key))
        issuer, token = _wait_for(log, r"(http://\S+) (\S+)\n").groups()

        address = f"127.0.0.1:{free_port()}"
        settings = {
            "BIND": address, "SECRETS_PUBLIC_URL": f"http://{address}", "AUDIT_FILE": os.devnull,
            "SECRETS_API_REQUIRE_AUTH": "true", "SECRETS_ENFORCE_SCOPES": "true", "OIDC_ISSUER": issuer,
        }
        _, log = running.enter_context(server([binary], env=direct | settings))
        _wait_for(log, re.escape(address))
        # The service rejects proofs from before its start, and their timestamps are rounded down to seconds.
        time.sleep(1)
        yield direct | key | {"SECRETS_API_URL": f"http://{address}", "ACCESS_TOKEN": token}


def _post(url: str, body: Json) -> None:
    request = Request(url, json.dumps(body).encode(), {"X-Vault-Token": "root"})
    build_opener(ProxyHandler({})).open(request, timeout=START_LIMIT).close()


def _wait_for(log: Path, pattern: str) -> re.Match[str]:
    """Waits until a server's log matches `pattern`."""
    deadline = time.monotonic() + START_LIMIT
    while not (found := re.search(pattern, log.read_text())):
        if time.monotonic() > deadline:
            raise CannotRun(f"a server did not start:\n{log.read_text()}")
        time.sleep(0.05)
    return found
