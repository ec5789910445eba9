"""Starts the cluster, and runs the page on it."""

import fcntl
import os
import shutil
import socket
import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path

import issuer
import page
import pytest
from children import ROOT
from control_plane import ControlPlane
from kubelet import Kubelet

SIOCSIFFLAGS, IFF_UP = 0x8914, 1
PAGE_LIMIT = 900


class Deployment:
    """The cluster, and a shell with the page's tools."""

    def __init__(self, folder: Path) -> None:
        self.api = ControlPlane(folder)
        self.token = issuer.start(folder)
        self.api.start()
        self.kubelet = Kubelet(self.api)
        self.home = folder / "openbao"
        self.page_output = folder / "page.log"
        (folder / "bin").mkdir()
        (folder / "bin" / "kubectl").symlink_to(Path(__file__).with_name("kubectl.py"))
        self.env = {
            "HOME": str(folder),
            "PATH": f"{folder / 'bin'}:{os.environ['SERVERS']}/2.7.2:{os.environ['PATH']}",
            "PYTHONDONTWRITEBYTECODE": "1",
            "KUBECONFIG": str(self.api.kubeconfig),
            "KUBECTL": str(shutil.which("kubectl")),
            "PODS": str(folder / "pods"),
            "TOKEN": self.token,
            "AWS_ACCESS_KEY_ID": "unused",
            "AWS_SECRET_ACCESS_KEY": "unused",
        }

    def run_page(self) -> None:
        command = ["timeout", str(PAGE_LIMIT), "bash", "-c", page.script(os.environ["CHART"])]
        with self.page_output.open("w") as log:
            status = subprocess.call(command, cwd=ROOT, env=self.env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        if status:
            logs = [*self.api.folder.glob("pods/*/log"), self.page_output]
            pytest.fail("\n".join(f"==> {log} <==\n{log.read_text()[-3000:]}" for log in logs), pytrace=False)

    def shell(self, script: str) -> subprocess.CompletedProcess[str]:
        command = ["bash", "-euo", "pipefail", "-c", script]
        return subprocess.run(command, cwd=self.home, env=self.env, text=True, capture_output=True, timeout=180)

    def output(self, script: str) -> str:
        result = self.shell(script)
        assert result.returncode == 0, result.stderr
        return result.stdout


@pytest.fixture(scope="session")
def deployment(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Deployment]:
    assert not Path("/proc/net/route").read_text().splitlines()[1:], "run it with `tests/run kubernetes`"
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    started = Deployment(tmp_path_factory.mktemp("cluster"))
    started.run_page()
    yield started
    started.kubelet.stopped.set()
    started.api.stop()
