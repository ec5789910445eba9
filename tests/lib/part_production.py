"""The `production` suite: runs the shell blocks of docs/production.md verbatim against real servers.

The scripts in tests/deployment/production simulate the hosts.
"""

import os
import random
import re
import socket
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import built
import commands
import pages
from children import ROOT, run
from report import Part

PAGE, HOSTS = ROOT / "docs" / "production.md", ROOT / "tests" / "deployment" / "production"
SERVERS = ROOT / "tests" / "openbao" / ".servers"
# The page upgrades from the first version to the second.
VERSIONS = ("2.6.2", "2.7.2")
NAMES = ("openbao-1", "openbao-2", "openbao-3", "openbao-4", "openbao")
BINARIES = ("ha-cluster", "secrets-api")
LIMIT = 900
BEFORE = {
    # Promote new nodes to voters sooner.
    "Engine, policy and AppRole": "bao operator raft autopilot set-config -server-stabilization-time=2s\n",
    "Add, replace and remove nodes": "check_policy\n",
    # Check that the first root token was revoked.
    "Generate a new root token": "BAO_TOKEN=$(jq -r .root_token init.json) bao token lookup 2>&1 | grep 'permission denied'\n",
    # Simulate the lockout: only the unseal keys are left.
    "Recover from a lockout": "unset BAO_TOKEN\nbao operator generate-root -init 2>&1 | grep 'permission denied'\n",
}
# Commands that run before one line of a block.
BEFORE_LINE = {
    "ha-cluster snapshot --url": "check_timer_secret_id\nissue_credentials\n",
    "ha-cluster restore --url": "replace_credentials\n",
    "ha-cluster rotate-certs --url": "check_restored_credentials\n",
    # Simulate the disaster.
    "node 1\nbao operator init": (
        "for n in 1 3 4; do ssh openbao-$n.internal 'systemctl stop openbao; rm -r /opt/openbao/data'; done\n"
    ),
}
# At the end: every node has been upgraded, the recovered root token reads the first secret, and the recovery listener is gone.
AFTER = f"""
for n in 1 3 4; do bao read -address=https://openbao-$n.internal:8200 sys/seal-status | grep '^version *{VERSIONS[1]}'; done
bao kv get -field=token secret/app/api | grep new-value
if curl -s http://127.0.0.1:8300/v1/sys/health; then exit 1; fi
"""


def production(part: Part) -> None:
    """docs/production.md, the start of ha-cluster's README and every recommended bao command, on real servers"""
    recommended = [sys.executable, "-B", "tests/deployment/production/recommended_run.py"]
    part.check("the recommended bao commands", recommended, timeout=LIMIT, env={"PYTHONPATH": str(ROOT / "tests" / "lib")})
    commands.follow(part)
    found = built.programs(*BINARIES)
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "hosts").mkdir()
        (folder / "hosts" / "names").write_text("".join(_ports()))
        (folder / "bin").mkdir()
        (folder / "bin" / "ssh").symlink_to(HOSTS / "ssh")
        for binary in ("bao", "curl", *BINARIES):
            (folder / "bin" / binary).symlink_to(HOSTS / "named")
        environment = {
            "HOME": name,
            "HOSTS": str(folder / "hosts"),
            "SERVERS": str(SERVERS),
            "FIRST_VERSION": VERSIONS[0],
            "PATH": f"{folder / 'bin'}:{os.environ['PATH']}:/usr/sbin",
            "PROGRAMS": f"{SERVERS / VERSIONS[1]}:{found}:{os.environ['PATH']}",
        }
        script = folder / "page.sh"
        blocks = "".join(_blocks(PAGE.read_text()))
        for line, command in BEFORE_LINE.items():
            start = blocks.index(line)
            blocks = blocks[:start] + command + blocks[start:]
        script.write_text(f"set -eu\n. '{HOSTS}/checks'\n{blocks}echo '== the end'\n{AFTER}")
        status, text = run(["bash", script], timeout=LIMIT, env=environment)
        reached = re.findall(r"^== (.+)$", text, re.MULTILINE)
        section = reached[-1] if reached else "nothing"
        # CI may show only the summary, so repeat the failed command's message there.
        last_lines = " ".join(text.splitlines()[-3:])[-400:]
        part.verdict("docs/production.md", status != 0 and f"exit status {status} in {section}: {last_lines}")


def _blocks(text: str) -> Iterator[str]:
    """Yields each shell block, preceded by an `echo` of its section's name."""
    for found in pages.BLOCK.finditer(text):
        if found[3] == "sh" and found[1] != "not run:":
            section = pages.HEADING.findall(pages.BLOCK.sub("", text[: found.start()]))[-1]
            yield f"echo; echo \"== {section}, after $SECONDS s\"\n{BEFORE.get(section, '')}{found[4]}"


def _ports() -> Iterator[str]:
    """Yields sed commands that map the addresses of all hosts, the Secrets API and the recovery listener to free ports."""
    # Stay below Linux's ephemeral range, or a restarting node could find its port taken. ha-cluster uses the first ports of each
    # hundred.
    possible = [port for port in range(20_000, 32_000) if port % 100 >= 60]
    free = filter(_is_free, random.sample(possible, len(possible)))
    for name in NAMES:
        for port in ("8200", "8201", "9101"):
            yield f"s,{name}.internal:{port},127.0.0.1:{next(free)},g\n"
    for port in ("8000", "8001", "8300", "8301"):
        yield f"s,127.0.0.1:{port},127.0.0.1:{next(free)},g\n"


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) != 0
