"""The suites `apps` and `failover`: the example apps, and the Kotlin and Swift transports on a failing cluster."""

import re
import shlex
import shutil
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import built
import jvm
import swift
import tools
from children import ROOT, run, server
from ports import free_port
from report import Part
from servers import wait_for

EXAMPLES, APPS, FAILOVER = ROOT / "examples", ROOT / "tests" / "platforms" / "apps", ROOT / "tests" / "platforms" / "failover"
LIMIT = 180
NEW_VALUE = r"[\w+/-]{32}"
DESKTOP_OUTPUT = rf"""
second name: payments
masked: true
before: demo-smtp-password
Rotated password: smtp is at version 2\.
after: {NEW_VALUE}
"""
# Each command, and a pattern for what it prints.
CLI_SESSION = [
    ("list", "database\npayments\nsmtp"),
    ("read payments", r"api_key: \*+\nwebhook_secret: \*+"),
    ("reveal database password", "correct-horse"),
    ("rotate database password", r"Rotated password: database is at version 2\."),
    ("reveal database password", NEW_VALUE),
    ("reveal database username", "billing"),
]


def apps(part: Part) -> None:
    """the example apps sign in, then list, read and rotate through the Secrets API"""
    tools.system_package("xvfb-run", "xvfb")
    tools.system_package("xauth", "xauth")
    tools.system_package("a Java runtime with Swing", f"openjdk-{jvm.JAVA}-jre", _has_swing)
    desktop = [*jvm.application(part, EXAMPLES / "desktop", "desktop"), str(APPS / "DesktopUser.java")]
    cli = swift.command(swift.build(EXAMPLES / "swift-cli") / "secrets")
    with _backend() as env:
        _use(part, "examples/desktop", ["xvfb-run", "--auto-servernum", *desktop], env, DESKTOP_OUTPUT)
        # A mistyped key must fail, and not create version 2.
        commands = shlex.join(["rotate database pasword", *(command for command, _ in CLI_SESSION)])
        # Standard output is printed last, so that the prompts don't interleave with it.
        script = f'results=$(printf "%s\\n" {commands} | {shlex.join(cli)}) && printf "\\n%s\\n" "$results"'
        expected = "(?s:FRAGMENT_NOT_FOUND.*)\n" + "".join(f"{output}\n" for _, output in CLI_SESSION)
        _use(part, "examples/swift-cli", ["sh", "-c", script], env, expected)


def failover(part: Part) -> None:
    """Kotlin over OkHttp and Swift over URLSession, on a TLS cluster whose leader is killed under load"""
    chaos = [str(built.program("chaos")), "driver"]
    okhttp = [*jvm.application(part, FAILOVER / "kotlin", "failover"), "DriverKt"]
    urlsession = swift.build(FAILOVER / "swift") / "failover-driver"
    # The CA's path is known only once the cluster runs.
    trusting = shlex.join(swift.command(urlsession, ca=Path("CA_FILE"))).replace("CA_FILE", '"$OPENBAO_CACERT"')

    resend = [sys.executable, FAILOVER / "resend.py"]
    part.check("OkHttp resends no request", [*resend, *okhttp], timeout=LIMIT)
    part.check("URLSession resends only what is documented", [*resend, "--libcurl", *swift.command(urlsession)], timeout=LIMIT)
    part.check("OkHttp while the leader is killed", [*chaos, "--", *okhttp])
    part.check("URLSession while the leader is killed", [*chaos, "--", "sh", "-c", f"exec {trusting}"])

    status, text = run([*chaos, "--kills=1", "--", sys.executable, FAILOVER / "faulty.py", *okhttp], timeout=600, quiet=True)
    found = sorted(set(re.findall(r"violation: (\w+):", text)))
    part.verdict("the checker reports planted bugs", (status, found) != (1, ["Duplicate", "Lost", "Stale"]) and text[-2000:])


def _has_swing() -> bool:
    """Returns `False` for Debian's headless Java runtime."""
    java = Path(shutil.which("java") or "java").resolve()
    return any((java.parents[1] / "lib").glob("libawt_*awt.*"))


@contextmanager
def _backend() -> Iterator[dict[str, str]]:
    """Runs examples/app-backend on free ports, and yields the apps' environment."""
    binaries = built.programs("baokit-devserver", "secrets-api")
    urls = [f"http://127.0.0.1:{free_port()}" for _ in range(2)]
    env = dict(zip(["OIDC_ISSUER", "SECRETS_API_URL"], urls, strict=True))
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        shutil.copy(EXAMPLES / "app-backend" / "start.js", folder / "start.mjs")
        (folder / "node_modules").symlink_to(tools.oidc_provider())
        with server([binaries / "baokit-devserver", "node", folder / "start.mjs", binaries / "secrets-api"], env=env) as started:
            wait_for("secrets-api: listening", *started)
            yield env


def _use(part: Part, name: str, command: list[str], env: dict[str, str], expected: str) -> None:
    """Runs an app, signs in at the address that it prints, and checks that its output matches `expected`."""
    with server(command, env=env) as (app, log):
        address = wait_for(r"(http\S+user_code=\S+)\s", app, log)[1]
        part.check(f"{name}: sign-in", [sys.executable, APPS / "browser.py", address], timeout=LIMIT)
        wait_for(expected, app, log)
        print(log.read_text())
        part.verdict(name)
