"""The suite that runs examples/system as a user would."""

import os
import re
import tempfile
import time
from pathlib import Path

import downloads
from children import ROOT, output, run
from report import LIMIT, Part

COMMAND = ROOT / "examples" / "system" / "run"
TRAEFIK = "traefik=3.7.1"
# The most that a run may take once everything is built, in seconds.
BUILT_LIMIT = 120
# Each of the two services refuses three calls.
TENANT_REFUSAL = ("both refuse globex's token", "6 have caller_tenant=globex")


def system(part: Part) -> None:
    """examples/system/run with Traefik and with HAProxy: a real cluster, the CRUDService example, a Worker, an OIDC issuer"""
    _check(part, "Traefik", downloads.conda(TRAEFIK))
    with tempfile.TemporaryDirectory() as name:
        # A command that prints no version hides any Traefik that this machine has.
        stub = Path(name, "traefik")
        stub.write_text("#!/bin/sh\n")
        stub.chmod(0o755)
        started = time.monotonic()
        text = _check(part, "HAProxy", Path(name))
        took = time.monotonic() - started
    part.verdict("the fallback is announced", "so this run uses HAProxy" not in text and "the output doesn't mention it")
    part.verdict("the time of the second run", took > BUILT_LIMIT and f"{took:.0f} s, above {BUILT_LIMIT} s")


def _check(part: Part, balancer: str, programs: Path) -> str:
    """Runs the command with `programs` first on the PATH, and returns its output."""
    with tempfile.TemporaryDirectory() as folder:
        env = {"PATH": f"{programs}{os.pathsep}{os.environ['PATH']}", "TMPDIR": folder}
        status, text = run([COMMAND], timeout=LIMIT, env=env)
        passed = re.findall(r"^ok (\d) ", text, re.MULTILINE)
        is_complete = status == 0 and passed == list("123456") and f"{balancer}: https://127.0.0.1:" in text
        part.verdict(f"six steps with {balancer}", not is_complete and f"exit status {status}: {text[-400:]}")
        missing = [it for it in TENANT_REFUSAL if it not in text]
        part.verdict(f"another tenant's token is refused with {balancer}", missing and f"the output lacks {missing}")

        processes = output(["ps", "-axww", "-o", "command="]).splitlines()
        leftovers = [line for line in processes if folder in line] + [str(it) for it in Path(folder).glob("baokit-*")]
        part.verdict(f"the cleanup with {balancer}", "; ".join(leftovers))
    return str(text)
