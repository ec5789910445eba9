"""The suites with real Vault, and the browser login. Vault's licence allows it as a test tool; no package contains it."""

import json
import shlex
import sys
from collections.abc import Sequence
from pathlib import Path

import built
import downloads
import tools
from children import ROOT, CannotRun, run
from part_flow import debug_package
from report import Part
from servers import launcher

VERSION = "2.0.1"
TESTS = ROOT / "tests" / "vault"
PYTEST = ROOT / "python" / "tests" / "requirements-flow.txt"
OFFLINE = "OPTOUT_LICENSE_REPORTING=true CHECKPOINT_DISABLE=1 AWS_EC2_METADATA_DISABLED=true"
CONFIG = {"reporting": {"license": {"enabled": False}}, "telemetry": {"prometheus_retention_time": "0s"}}


def vault(part: Part) -> None:
    """the client, the shared flows' requests and the command on real Vault; LDAP with slapd"""
    built.test(part, "baokit-openbao".__eq__, "--ignored", "real_vault", env={"BAO_BIN": str(_vault())})
    without_nightly = [f"--ignore={TESTS / name}" for name in ("test_aws.py", "test_failover.py")]
    env = {"BAOKIT_SECRETS_API": str(built.program("secrets-api"))}
    _pytest(part, "the command and the service on Vault", [TESTS, *without_nightly], env=env)


def vault_aws(part: Part) -> None:
    """an AWS login to real Vault through moto, in a network namespace with only a loopback interface"""
    isolated = ["unshare", "--net", "--map-root-user"]
    if run([*isolated, "true"], timeout=60, quiet=True)[0] != 0:
        raise CannotRun("unshare can't create a network namespace: allow unprivileged user namespaces, or run as root")
    moto = tools.python_packages(ROOT / "tests" / "logins" / "requirements.txt")
    offline = {"AWS_EC2_METADATA_DISABLED": "true"}
    _pytest(part, "the AWS login", [TESTS / "test_aws.py"], prefix=isolated, packages=[moto], env=offline)


def vault_failover(part: Part) -> None:
    """Python clients read, write and rotate on three real Vault nodes, whose leader is killed five times"""
    _pytest(part, "failover on Vault", ["--capture=no", TESTS / "test_failover.py"], packages=[debug_package()])


def browser(part: Part) -> None:
    """`baokit login` in headless Chromium and by device code, with oidc-provider, OpenBao and Vault"""
    _pytest(part, "the browser login", [ROOT / "tests" / "logins" / "browser"], env={"OIDC_PROVIDER": str(tools.oidc_provider())})


def _pytest(
    part: Part,
    title: str,
    arguments: Sequence[str | Path],
    *,
    prefix: Sequence[str] = (),
    packages: Sequence[Path] = (),
    env: dict[str, str] | None = None,
) -> None:
    path = ":".join(map(str, [TESTS, ROOT / "tests" / "lib", tools.python_packages(PYTEST), *packages]))
    binaries = {"BAOKIT": str(built.program("baokit")), "REAL_VAULT": str(_vault()), **launcher()}
    command = [*prefix, sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", *arguments]
    part.pytest(title, command, env={"PYTHONPATH": path, **binaries, **(env or {})})


def _vault() -> Path:
    """Installs Vault, and returns a script that runs it without telemetry, reporting or update checks."""
    binary = downloads.conda(f"vault={VERSION}") / "vault"
    script: Path = ROOT / "target" / "vault" / "vault"
    config = script.with_name("config.json")
    lines = [
        "#!/bin/sh",
        f"export {OFFLINE}",
        f'[ "$1" != server ] || set -- "$@" -config={shlex.quote(str(config))}',
        f'exec {shlex.quote(str(binary))} "$@"',
    ]
    script.parent.mkdir(parents=True, exist_ok=True)
    for file, text in {config: json.dumps(CONFIG), script: "\n".join(lines) + "\n"}.items():
        # Another suite may be running the script.
        if not file.exists() or file.read_text() != text:
            file.write_text(text)
    script.chmod(0o755)
    return script
