"""The suites `apps` and `failover`: the example apps, and the Kotlin and Swift transports on a failing cluster."""

import json
import re
import shlex
import shutil
import sys
import tempfile
from pathlib import Path

import built
import jvm
import swift
import tools
from children import ROOT, run
from ports import free_port
from report import Part

EXAMPLES, APPS, FAILOVER = ROOT / "examples", ROOT / "tests" / "platforms" / "apps", ROOT / "tests" / "platforms" / "failover"
LIMIT = 180


def apps(part: Part) -> None:
    """the example apps from sign-in to sign-out, with refreshes, conflicts and outages"""
    tools.system_package("xvfb-run", "xvfb")
    tools.system_package("xauth", "xauth")
    tools.system_package("a Java runtime with Swing", f"openjdk-{jvm.JAVA}-jre", _has_swing)
    desktop = [*jvm.application(part, EXAMPLES / "desktop", "desktop"), str(APPS / "DesktopUser.java")]
    cli = swift.command(swift.build(EXAMPLES / "swift-cli") / "secrets")
    _use(part, "desktop", ["xvfb-run", "--auto-servernum", "--server-args=-screen 0 1920x1080x24", *desktop])
    _use(part, "swift-cli", cli)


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


def _use(part: Part, name: str, app: list[str]) -> None:
    """Runs an app's scenario, which starts examples/app-backend on free ports."""
    binaries = built.programs("baokit-devserver", "secrets-api")
    env = {variable: f"http://127.0.0.1:{free_port()}" for variable in ("OIDC_ISSUER", "SECRETS_API_URL", "UPSTREAM_URL")}
    # The scenario's gateway takes the service's public address.
    service = ["env", f"BIND={env['UPSTREAM_URL'].removeprefix('http://')}", binaries / "secrets-api"]
    with tempfile.TemporaryDirectory() as folder:
        shutil.copytree(EXAMPLES / "app-backend", folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns("node_modules"))
        Path(folder, "node_modules").symlink_to(tools.oidc_provider())
        env |= {"APP": json.dumps(app), "BACKEND": folder, "PYTHON": sys.executable}
        scenario = [binaries / "baokit-devserver", "node", APPS / f"{name}.mjs", *service]
        part.check(f"examples/{name}", scenario, env=env, timeout=600)
