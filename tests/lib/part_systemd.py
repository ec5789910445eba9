"""The `systemd` suite. tests/deployment/systemd/README.md says what is real in it."""

import os
import sys
import tempfile
from pathlib import Path

import built
import downloads
import tools
from children import ROOT, run
from report import Part

FOLDER = ROOT / "tests" / "deployment" / "systemd"
ISOLATED = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
RELEASE = "bookworm"
LIMIT = 3600


def systemd(part: Part) -> None:
    """docs/production.md, the shipped units and `baokit run` on hosts that boot a real systemd"""
    if reason := _obstacle():
        print(f"skipped: hosts can't boot here, because {reason}", flush=True)
        part.skipped += 1
        return
    tools.system_package("systemd-nspawn", "systemd-container")
    env = {
        "PYTHONPATH": f"{ROOT / 'tests' / 'lib'}:{tools.python_packages(ROOT / 'python' / 'tests' / 'requirements-flow.txt')}",
        "LAB_IMAGE": str(_image(RELEASE)),
        "LAB_NODE_IMAGE": str(_image(os.environ.get("NODE_RELEASE", RELEASE))),
        "LAB_PROGRAMS": str(built.programs("baokit", "ha-cluster")),
    }
    # Each test continues from the state that the previous one left.
    pytest = [sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "--exitfirst", "-rfEs", FOLDER]
    group = Path(tempfile.mkdtemp(prefix="baokit-", dir=_own_cgroup()))
    try:
        # Tests are skipped if the first host doesn't boot.
        part.pytest("hosts", [*ISOLATED, *pytest], env=env | {"LAB_CGROUP": str(group)}, timeout=LIMIT, may_be_empty=True)
    finally:
        run(["find", group, "-depth", "-type", "d", "-delete"], timeout=60, quiet=True)


def _obstacle() -> str | None:
    """Returns why this machine can't run containers, if that is known beforehand."""
    if os.geteuid() != 0:
        return "that needs root"
    if not (group := _own_cgroup()) or not os.access(group, os.W_OK):
        return "there is no writable cgroup v2"
    status, text = run([*ISOLATED, "true"], timeout=60, quiet=True)
    return None if status == 0 else text.strip()


def _own_cgroup() -> Path | None:
    status, mounts = run(["findmnt", "--noheadings", "--types=cgroup2", "--output=TARGET"], timeout=60, quiet=True)
    if status != 0:
        return None
    own = Path("/proc/self/cgroup").read_text().rpartition("0::/")[2].strip()
    return Path(mounts.splitlines()[0], own)


def _image(release: str) -> Path:
    """Returns the root file system of a Debian release. Its versions aren't pinned, because the archive drops old ones."""
    packages, prepare = FOLDER / "packages.txt", FOLDER / "prepare"

    def install(folder: Path) -> None:
        tools.system_package("mmdebstrap", "mmdebstrap")
        include = f"--include={','.join(packages.read_text().split())}"
        hook = f'--customize-hook=chroot "$1" sh -e < {prepare}'
        downloads.retry(["mmdebstrap", "--quiet", "--variant=minbase", include, hook, release, folder / "root"])

    return downloads.cached(f"systemd-{release}", [packages, prepare], install) / "root"
