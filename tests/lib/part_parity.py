"""The `parity` suites: one scenario, directly and through the Secrets API, in every language. See tests/parity."""

import json
import os
import re
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import built
import jvm
import part_flow
import part_wasm
import servers
import swift
from children import ROOT, run, server
from ports import free_port
from report import Part

Command = Sequence[str | Path]
Json = dict[str, Any]
FOLDER = ROOT / "tests" / "parity"
RUN_LIMIT = 120
POLICY = """
path "secret/*" { capabilities = ["create", "read", "update", "patch", "delete", "list"] }
path "secret/+/+/forbidden" { capabilities = ["deny"] }
"""


def through_api(step: Json, issuer: str) -> Json:
    """Returns a step's expected result through the Secrets API. docs/secrets-api.md lists these differences."""
    want: Json = step["want"]
    if "value" in want:
        return want | {"created_time": "", "custom_metadata": {}}
    if "source_version" in want and "?version=" not in step["args"][0]:
        return want | {"source_version": 0}
    if step["op"] in ("undelete", "destroy") and want.get("code") == "SECRET_NOT_FOUND":
        return {}
    if "custom_metadata" in want:
        stamp = {"created_by": "caller", "created_at": "TIME", "owner_issuer": issuer}
        return want | {"custom_metadata": stamp | want["custom_metadata"]}
    return want


def parity(part: Part) -> None:
    """one scenario directly and through the Secrets API with DPoP, in Rust, Python and JavaScript"""
    npm = part_wasm.package(part)
    python = ["env", f"PYTHONPATH={part_flow.with_hvac_and_fastapi()['PYTHONPATH']}", sys.executable, str(FOLDER / "runner.py")]
    with tempfile.TemporaryDirectory() as project:
        shutil.copytree(npm, Path(project, "node_modules", "baokit"))
        runners: dict[str, Command] = {
            "rust": [built.program("parity-runner")],
            "python": [*python, "blocking"],
            "asyncio": [*python, "asyncio"],
            "javascript": ["node", shutil.copy(FOLDER / "runner.mjs", project)],
        }
        _compare(part, runners)


def parity_mobile(part: Part) -> None:
    """like parity, in Kotlin over OkHttp and in Swift"""
    kotlin = [*jvm.application(part, FOLDER / "kotlin", "parity"), "RunnerKt"]
    _compare(part, {"kotlin": kotlin, "swift": swift.command(swift.build(FOLDER / "swift") / "parity-runner")})


def _compare(part: Part, runners: dict[str, Command]) -> None:
    """Runs the scenario with each runner on each route, and checks the results."""
    with tempfile.TemporaryDirectory() as folder, _servers(Path(folder)) as env:
        file = Path(folder, "steps.json")
        for language, command in runners.items():
            for route in ("direct", "api", "keyless"):
                steps = _steps(route, f"openbao+kv2://secret/{language}-{route}", env["ISSUER"])
                file.write_text(json.dumps(steps))
                status, output = run([*command, route, file], timeout=RUN_LIMIT, env=env, quiet=True)
                failure = _differences(steps, output) if status == 0 else f"exit status {status}\n{output}"
                part.verdict(f"{language}, {route}: {len(steps)} steps", failure)


def _steps(route: str, base: str, issuer: str) -> list[Json]:
    """Returns the steps and expected results of a route, for secrets below `base`."""
    steps: list[Json] = json.loads((FOLDER / "scenario.json").read_text("utf-8").replace("@", base))
    if route == "api":
        return [step | {"want": through_api(step, issuer)} for step in steps]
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
    binary = built.program("secrets-api")
    key = {"PRIVATE_KEY": str(folder / "private.der"), "PUBLIC_KEY": str(folder / "public.der")}
    with ExitStack() as running:
        url = running.enter_context(servers.real_server())
        servers.request(f"{url}/v1/sys/policies/acl/parity", {"policy": POLICY})
        servers.request(f"{url}/v1/auth/token/create", {"id": "parity", "policies": ["parity"]})
        direct = {"OPENBAO_URL": url, "OPENBAO_TOKEN": "parity", "TENANT_ALLOWED_MOUNTS": "secret"}

        started = running.enter_context(server(["node", FOLDER / "issuer.mjs"], env=key))
        issuer, token = servers.wait_for(r"(http://\S+) (\S+)\n", *started).groups()

        address = f"127.0.0.1:{free_port()}"
        settings = {
            "BIND": address, "SECRETS_PUBLIC_URL": f"http://{address}", "AUDIT_FILE": os.devnull,
            "SECRETS_API_REQUIRE_AUTH": "true", "SECRETS_ENFORCE_SCOPES": "true", "OIDC_ISSUER": issuer,
            "TENANT_SALT": "the salt of these tests",
        }
        running.enter_context(servers.listening([binary], direct | settings))
        # The service rejects proofs from before its start, and their timestamps are rounded down to seconds.
        time.sleep(1)
        yield direct | key | {"SECRETS_API_URL": f"http://{address}", "ACCESS_TOKEN": token, "ISSUER": issuer}
