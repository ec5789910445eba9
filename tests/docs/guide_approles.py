"""Checks the manual's AppRoles on a real server: it grants the lifetimes that they name, and doesn't lock them.

OpenBao accepts any TTL for a role, and silently limits it to that of the mount when it issues a credential.

The suite `guide` runs this as the root of a real server, with `bao` on the path.
"""

import json
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

DOCS = Path(__file__).resolve().parents[2] / "docs"
ROLE = re.compile(r"^bao write auth/(approle|edge)/role/([\w-]+) (.+)$", re.MULTILINE)
SETUP = re.compile(r"^bao auth tune .+$", re.MULTILINE)
UNITS = {"": 1, "s": 1, "m": 60, "h": 3600}
LOCKOUT_THRESHOLD = 5
# A renewal can't give back the time since the login.
RENEWAL_TOLERANCE_SECONDS = 60


def attempt(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["bao", *arguments], capture_output=True, text=True, timeout=30, check=False)


def bao(*arguments: str) -> str:
    result = attempt(*arguments)
    if result.returncode:
        sys.exit(result.stderr)
    return result.stdout


def write(path: str, *fields: str) -> dict[str, Any]:
    return dict(json.loads(bao("write", "-format=json", "-f", path, *fields)))


def seconds(duration: str) -> int:
    number = duration.rstrip("smh")
    return int(number) * UNITS[duration.removeprefix(number)]


def check_role(mount: str, name: str, fields: list[str]) -> Iterator[str]:
    role, login = f"auth/{mount}/role/{name}", f"auth/{mount}/login"
    bao("write", role, *fields, f"role_id={name}")
    issued = write(f"{role}/secret-id")["data"]
    credential = (f"role_id={name}", f"secret_id={issued['secret_id']}")
    token = write(login, *credential)["auth"]
    stated = {key: seconds(value) for key, value in (field.split("=") for field in fields) if key.endswith("_ttl")}

    for key, granted in (("secret_id_ttl", issued["secret_id_ttl"]), ("token_ttl", token["lease_duration"])):
        if granted != stated.get(key, granted):
            yield f"{key} is {stated[key]} s, but the server grants {granted} s"
    if "token_max_ttl" in stated:
        renewed = write("auth/token/renew", f"token={token['client_token']}", "increment=9999h")["auth"]
        if stated["token_max_ttl"] - renewed["lease_duration"] > RENEWAL_TOLERANCE_SECONDS:
            yield f"token_max_ttl is {stated['token_max_ttl']} s, but the server grants {renewed['lease_duration']} s"

    for _ in range(LOCKOUT_THRESHOLD):
        attempt("write", login, f"role_id={name}", "secret_id=expired")
    if attempt("write", login, *credential).returncode:
        yield "logins with an expired secret ID lock out a valid one"


def problems() -> Iterator[str]:
    roles = [(page, role) for page in sorted(DOCS.rglob("*.md")) for role in ROLE.findall(page.read_text())]
    if not roles:
        yield "the manual has no AppRole"
    for page, (mount, name, fields) in roles:
        # A new mount has only the tuning of this page.
        bao("auth", "enable", f"-path={mount}", "approle")
        for command in SETUP.findall(page.read_text()):
            bao(*shlex.split(command, comments=True)[1:])
        yield from (f"{page.name}, role {name}: {problem}" for problem in check_role(mount, name, shlex.split(fields)))
        bao("auth", "disable", mount)


if __name__ == "__main__":
    sys.exit("\n".join(problems()) or 0)
