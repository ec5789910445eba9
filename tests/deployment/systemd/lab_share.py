"""The folder that all hosts have at /share: baokit's binaries, examples/deploy, and stand-ins for OpenBao's packages."""

import hashlib
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from children import ROOT

SERVERS = ROOT / "tests" / "openbao" / ".servers"
LIMIT = 600
CONTROL = "Package: openbao\nVersion: {}\nArchitecture: amd64\nMaintainer: baokit's tests\nDescription: A stand-in\n"
# Like OpenBao's own script, it doesn't restart the service.
POSTINST = """#!/bin/sh -e
id openbao > /dev/null 2>&1 || useradd --system --user-group openbao
install -d -o openbao -g openbao /opt/openbao/data /opt/openbao/tls
"""


def create(share: Path) -> None:
    for name in ("bin", "lib", "operator", "packages"):
        (share / name).mkdir(parents=True)
    shutil.copytree(ROOT / "examples" / "deploy", share / "examples" / "deploy")
    shutil.copy(SERVERS / "2.7.2" / "bao", share / "operator")
    for name in ("baokit", "ha-cluster"):
        binary = shutil.copy(Path(os.environ["LAB_PROGRAMS"], name), share / "bin")
        for library in re.findall(r"(/\S+) \(0x", subprocess.check_output(["ldd", binary], text=True, timeout=LIMIT)):
            shutil.copy(library, share / "lib")


def publish(share: Path, version: str) -> None:
    """Adds a package with the real server of `version` to the hosts' apt source."""
    package = share / "packages" / f"openbao_{version}.deb"
    control = CONTROL.format(version)
    with tempfile.TemporaryDirectory() as name:
        root = Path(name, "root")
        for folder in ("DEBIAN", "usr/bin", "etc/openbao"):
            (root / folder).mkdir(parents=True)
        shutil.copy(SERVERS / version / "bao", root / "usr" / "bin")
        # The file differs between versions, so dpkg asks which one to keep.
        (root / "etc" / "openbao" / "openbao.hcl").write_text(f"# The default configuration of {version}\n")
        (root / "DEBIAN" / "conffiles").write_text("/etc/openbao/openbao.hcl\n")
        (root / "DEBIAN" / "control").write_text(control)
        (root / "DEBIAN" / "postinst").write_text(POSTINST)
        (root / "DEBIAN" / "postinst").chmod(0o755)
        subprocess.run(["dpkg-deb", "-Znone", "--build", root, package], check=True, capture_output=True, timeout=LIMIT)
    digest = hashlib.sha256(package.read_bytes()).hexdigest()
    with (share / "packages" / "Packages").open("a") as index:
        index.write(f"{control}Filename: ./{package.name}\nSize: {package.stat().st_size}\nSHA256: {digest}\n\n")
