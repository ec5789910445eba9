"""Hosts that boot a real systemd, with systemd-nspawn. They share a bridge in the suite's network namespace."""

import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path

NAMES = ("operator", "app", "openbao", "openbao-1", "openbao-2", "openbao-3", "openbao-4")
ADDRESSES = {name: f"10.22.0.{number}" for number, name in enumerate(NAMES, start=1)}
BRIDGE = "lab"
LIMIT = 600
PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

# Without its own PID and cgroup namespaces, nspawn may fail with "Failed to determine supported controllers".
_ENTER_CGROUP = 'echo $$ > "$0/cgroup.procs" && exec unshare --cgroup --mount --pid --fork --mount-proc "$@"'
_MOUNT = """
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t overlay overlay -o "lowerdir=$0,upperdir=disk,workdir=work" root
"$@"
exit
"""


class BootError(Exception):
    """A host's systemd didn't start."""


def wait_for[T](what: str, find: Callable[[], T], seconds: float = 120) -> T:
    """Returns the first true result of `find`."""
    deadline = time.monotonic() + seconds
    while not (found := find()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting for {what}")
        time.sleep(0.2)
    return found


def create_network() -> None:
    """Creates the bridge, and gives nspawn a /run of its own. Refuses a network namespace that may have a route out."""
    if subprocess.check_output(["ip", "route", "show", "table", "all"], timeout=LIMIT).strip():
        raise RuntimeError("this network namespace is in use: run the tests with `tests/run systemd`")
    commands = f"mount -t tmpfs tmpfs /run; ip link add {BRIDGE} type bridge; ip link set {BRIDGE} up"
    subprocess.run(["sh", "-ec", commands], check=True, timeout=LIMIT)


class Host:
    """A host whose disk is an overlay on `image`. `share` is mounted at /share, read-only."""

    def __init__(self, name: str, image: Path, folder: Path, share: Path) -> None:
        self.name = name
        self._image = image
        self._folder = folder
        self._share = share
        self._cgroup = Path(os.environ["LAB_CGROUP"], name)
        self._process: subprocess.Popen[bytes] | None = None

    def boot(self, options: Sequence[str] = ()) -> None:
        """Starts the host, and waits until its units have started. `options` are for systemd-nspawn."""
        if not self._folder.exists():
            self._create_disk()
        self._cgroup.mkdir()
        nspawn = ["systemd-nspawn", "--boot", "--directory=root", f"--machine={self.name}", "--register=no", "--keep-unit"]
        nspawn += ["--link-journal=no", "--resolv-conf=off", "--timezone=off", "--console=read-only"]
        nspawn += [f"--network-bridge={BRIDGE}", f"--bind-ro={self._share}:/share", *options]
        command = ["sh", "-c", _ENTER_CGROUP, str(self._cgroup), "sh", "-ec", _MOUNT, str(self._image), *nspawn]
        env = {"PATH": PATH, "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1"}
        console = self._folder / "console"
        with console.open("w") as log:
            process = subprocess.Popen(command, cwd=self._folder, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self._process = process
        wait_for(f"{self.name} to boot", lambda: process.poll() is not None or self._is_reachable())
        if process.poll() is not None:
            raise BootError(f"{self.name} didn't boot: {console.read_text()[-500:]}")

    def halt(self) -> None:
        """Shuts the host down, and keeps its disk."""
        if self._process is None:
            return
        if init := self._init():
            os.kill(init, signal.SIGRTMIN + 4)
        self._process.wait(LIMIT)
        self._process = None
        subprocess.run(["find", self._cgroup, "-depth", "-type", "d", "-delete"], check=True, timeout=LIMIT)

    def erase(self) -> None:
        """Shuts the host down, and removes its disk."""
        self.halt()
        shutil.rmtree(self._folder, ignore_errors=True)

    def attempt(self, script: str, feed: str = "") -> subprocess.CompletedProcess[str]:
        """Runs a bash script as root."""
        enter = ["nsenter", f"--target={self._init()}", "--all", "env", "-i", "HOME=/root", f"PATH={PATH}"]
        return subprocess.run([*enter, "bash", "-c", script], input=feed, capture_output=True, text=True, timeout=LIMIT)

    def run(self, script: str, feed: str = "") -> str:
        """Runs a bash script that must succeed, and returns its standard output."""
        done = self.attempt(f"set -e\n{script}", feed)
        if done.returncode != 0:
            journal = self.attempt("journalctl --lines=30").stdout
            raise AssertionError(f"{self.name}: exit status {done.returncode}\n{script}\n{done.stdout}{done.stderr}\n{journal}")
        return done.stdout.strip()

    def write(self, path: str, content: str, mode: int = 0o644) -> None:
        self.run(f"install -D -m {mode:o} /dev/stdin {path}", content)

    def unit(self, name: str, attribute: str = "ActiveState") -> str:
        """Returns a property of a unit."""
        return self.run(f"systemctl show --value --property={attribute} {name}")

    def _create_disk(self) -> None:
        etc = self._folder / "disk" / "etc"
        ssh = self._folder / "disk" / "home" / "ada" / ".ssh"
        for folder in (ssh, etc / "systemd" / "network", self._folder / "work", self._folder / "root"):
            folder.mkdir(parents=True)
        # The operator's host may have another image than this one.
        shutil.copy(Path(os.environ["LAB_IMAGE"], "root", ".ssh", "id_ed25519.pub"), ssh / "authorized_keys")
        network = f"[Match]\nName=host0\n[Network]\nAddress={ADDRESSES[self.name]}/24\nLinkLocalAddressing=no\n"
        (etc / "systemd" / "network" / "10-lab.network").write_text(network)
        (etc / "hostname").write_text(f"{self.name}\n")
        names = "".join(f"{address} {name}.internal {name}\n" for name, address in ADDRESSES.items())
        (etc / "hosts").write_text(f"127.0.0.1 localhost\n{names}")

    def _init(self) -> int | None:
        """Returns the process ID of the host's systemd, if it runs."""
        try:
            return int((self._cgroup / "payload" / "init.scope" / "cgroup.procs").read_text().split()[0])
        except (OSError, IndexError):
            return None

    def _is_reachable(self) -> bool:
        check = f"systemctl is-active systemd-user-sessions && : < /dev/tcp/{ADDRESSES[self.name]}/22"
        return bool(self._init()) and self.attempt(check).returncode == 0
