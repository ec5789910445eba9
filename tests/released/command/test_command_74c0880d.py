"""Uses of the `baokit` command at commit 74c0880d; never edited afterwards."""

import json
import os
import subprocess
from pathlib import Path

import pytest


class Shell:
    """Runs the command in a temporary folder. `path` is a short path that no other test uses."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.path = f"secret/74c0880d/command/{home.name}"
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


def test_edit_diff_and_rollback(baokit: Shell) -> None:
    baokit("write", f"{baokit.path}#password", feed="first")
    (baokit.home / "edited.json").write_text(json.dumps({"password": "second"}))
    baokit.env["EDITOR"] = f"cp {baokit.home / 'edited.json'}"
    baokit("edit", baokit.path)
    assert baokit("read", f"{baokit.path}#password").stdout == "second"

    changes = baokit("diff", baokit.path, "--exit-code", status=7).stdout
    assert "~ password" in changes and "second" not in changes
    assert "second" in baokit("diff", baokit.path, "--reveal").stdout

    baokit("rollback", baokit.path, "1")
    assert baokit("read", f"{baokit.path}?version=3#password").stdout == "first"
    baokit("diff", f"{baokit.path}?version=1", baokit.path, "--exit-code")


def test_tree(baokit: Shell) -> None:
    baokit("write", f"{baokit.path}/folder/nested#password", feed="s3cr3t")
    assert "nested" in baokit("list", "--tree", f"{baokit.path}/").stdout


def test_run_masks_values_and_passes_the_token(baokit: Shell) -> None:
    baokit("write", f"{baokit.path}#password", feed="s3cr3t")
    baokit.env |= {"PASSWORD": f"openbao+kv2://{baokit.path}#password", "GITHUB_ACTIONS": "true"}
    done = baokit("run", "--mask", "--pass-token", "--", "printenv", "PASSWORD", "VAULT_TOKEN")
    assert done.stdout == "s3cr3t\nroot\n"
    assert "::add-mask::s3cr3t" in done.stderr.splitlines()
