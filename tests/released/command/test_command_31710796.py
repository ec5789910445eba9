"""Uses of the `baokit` command at commit 31710796; never edited afterwards."""

import json
import os
import subprocess
from pathlib import Path

import pytest


class Shell:
    """Runs the command in a temporary folder. `path` is a short path that no other test uses."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.path = f"secret/31710796/command/{home.name}"
        self.env = {"PATH": os.environ["PATH"], "HOME": str(home)}
        self.env |= {"BAO_ADDR": os.environ["RELEASED_DEV_URL"], "BAO_TOKEN": "root"}

    def __call__(self, *words: str, feed: str = "", status: int = 0) -> subprocess.CompletedProcess[str]:
        command = [os.environ["RELEASED_COMMAND"], *words]
        done = subprocess.run(command, input=feed, capture_output=True, text=True, env=self.env, cwd=self.home, timeout=120)
        assert done.returncode == status, done.stderr
        return done


@pytest.fixture
def baokit(tmp_path: Path) -> Shell:
    return Shell(tmp_path)

def test_scheduled_rotation_runs_once(baokit: Shell) -> None:
    secret, issued = f"{baokit.path}/db", {"key": "issued"}
    (baokit.home / "issued.json").write_text(json.dumps(issued))
    steps = ["--issue", "cat >> issue; cat issued.json", "--apply", "cat >> apply", "--test", "cat >> test"]
    baokit("write", f"{secret}#key", feed="first")
    baokit("rotations", f"{baokit.path}/", status=3)
    for _ in range(2):
        baokit("rotate", secret, "--if-older-than", "30d", "--timeout", "60s", *steps)

    assert len(json.loads((baokit.home / "issue").read_text())["generated"]) == 32
    assert json.loads((baokit.home / "apply").read_text()) == {"old": {"key": "first"}, "new": issued}
    assert json.loads((baokit.home / "test").read_text()) == {"new": issued}
    assert baokit("read", f"{secret}#key").stdout == "issued"
    [row] = json.loads(baokit("rotations", f"{baokit.path}/", "--json", "--max-age", "31d").stdout)
    assert row["state"] == "ok" and isinstance(row["age"], int)


def test_failed_rotation_is_undone_and_reported(baokit: Shell) -> None:
    key = f"{baokit.path}/db#password"
    baokit("write", key, feed="first")
    baokit("rotate", key, "--apply", "true", "--test", "false", "--undo", "cat > undo", status=1)
    assert json.loads((baokit.home / "undo").read_text())["old"] == {"password": "first"}
    assert baokit("read", key).stdout == "first"
    baokit("rotations", f"{baokit.path}/", status=7)
