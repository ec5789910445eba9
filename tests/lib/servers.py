"""Starts the servers that several suites use, and sends requests to them."""

import json
import re
import ssl
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

import built
from children import ROOT, CannotRun, environment, server
from ports import free_port
from report import Part

BAO = ROOT / "tests" / "openbao" / ".servers" / "2.7.2" / "bao"
REPORTS = ROOT / "target" / "vectors"
LIMIT = 180


def launcher() -> dict[str, str]:
    """Builds the launcher of tests/openbao, and returns the environment variable that tests read its path from."""
    return {"BAOKIT_OPENBAO": str(built.program("baokit-openbao"))}


@contextmanager
def real_server() -> Iterator[str]:
    """Yields the URL of a real OpenBao in dev mode. The root token is `root`."""
    command = [built.program("baokit-openbao")]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment()) as child:
        line = child.stdout.readline() if child.stdout else ""
        if not line:
            raise CannotRun("OpenBao did not start")
        yield line.split()[-1]


@contextmanager
def real_tls_server(folder: Path) -> Iterator[str]:
    """Like `real_server`, with TLS. The CA is `vault-ca.pem` in `folder`."""
    address = f"127.0.0.1:{free_port()}"
    command: list[str | Path] = [BAO, "server", "-dev-tls", "-dev-root-token-id=root", "-dev-no-store-token"]
    with server([*command, f"-dev-listen-address={address}", f"-dev-tls-cert-dir={folder}"]):
        request(f"https://{address}/v1/secret/config", ca=folder / "vault-ca.pem")
        yield f"https://{address}"


@contextmanager
def listening(command: Sequence[str | Path], env: dict[str, str] | None = None) -> Iterator[str]:
    """Runs a server, and yields the address that it prints."""
    with server(command, env=env) as started:
        yield wait_for(r"listening (?:on )?(\S+)\n", *started)[1]


def wait_for(pattern: str, child: subprocess.Popen[str], log: Path, limit: float = LIMIT) -> re.Match[str]:
    """Waits until the output of `child` matches `pattern`. Fails if it exits first."""
    deadline = time.monotonic() + limit
    while True:
        is_over = child.poll() is not None or time.monotonic() > deadline
        if found := re.search(pattern, log.read_text()):
            return found
        if is_over:
            raise CannotRun(f"the output of {child.args!r} doesn't match {pattern!r}:\n{log.read_text()[-4000:]}")
        time.sleep(0.05)


def request(url: str, body: object = None, *, token: str = "root", ca: Path | None = None, has: str = "") -> str:
    """Retries until the response contains `has`, and returns it. A write that fails with an HTTP error isn't retried."""
    message = Request(url, json.dumps(body).encode() if body else None, {"X-Vault-Token": token} if token else {})
    deadline = time.monotonic() + LIMIT
    while True:
        try:
            direct = build_opener(ProxyHandler({}), HTTPSHandler(context=ssl.create_default_context(cafile=ca)))
            with direct.open(message, timeout=60) as response:
                text = str(response.read().decode())
            if has in text:
                return text
            failure = f"the response lacks {has}"
        except OSError as error:
            failure = str(error)
            if body and isinstance(error, HTTPError):
                deadline = 0
        if time.monotonic() > deadline:
            raise CannotRun(f"the request to {url} failed: {failure}")
        time.sleep(0.1)


def new_report(name: str) -> Path:
    """Returns the path for a report of the shared vectors, after removing that of an earlier run."""
    REPORTS.mkdir(parents=True, exist_ok=True)
    (REPORTS / f"{name}.json").unlink(missing_ok=True)
    return Path(REPORTS, f"{name}.json")


@contextmanager
def flow_server(part: Part, binding: str, sizes: str = "large") -> Iterator[str]:
    """Yields the URL of a server for the shared vectors, and afterwards checks that all of them have run and passed.

    With `-k`, there is no such check.
    `sizes` selects the flows with large counts: `none`, `large` or `limit`.
    """
    report = new_report(binding)
    with listening([built.program("flow-server"), "--face", binding, "--report", report], {"VECTORS_SIZES": sizes}) as url:
        yield url
    if part.pattern:
        # The suite `vectors` must not take a partial report for a whole one.
        report.unlink(missing_ok=True)
        return
    kinds = json.loads(report.read_text())["kinds"].values() if report.exists() else []
    passed, cases = (sum(kind[count] for kind in kinds) for count in ("passed", "cases"))
    part.verdict(f"{binding}: {passed} of {cases} vectors pass", (not cases or passed != cases) and "all must run and pass")
