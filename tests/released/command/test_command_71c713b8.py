"""Uses of the `baokit` command at commit 71c713b8; never edited afterwards."""

import json
import os
import subprocess
from pathlib import Path

import pytest


class Shell:
    """Runs the command in a temporary folder. `path` is a short path that no other test uses."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.path = f"secret/71c713b8/command/{home.name}"
        self.env = {"PATH": os.environ["PATH"], "HOME": str(home)}
        self.env |= {"BAO_ADDR": os.environ["RELEASED_DEV_URL"], "BAO_TOKEN": "root"}

    def __call__(self, *words: str, feed: str = "") -> str:
        command = [os.environ["RELEASED_COMMAND"], *words]
        done = subprocess.run(command, input=feed.encode(), capture_output=True, env=self.env, cwd=self.home, timeout=120)
        if done.returncode:
            raise RuntimeError(done.stderr.decode())
        return done.stdout.decode()


@pytest.fixture
def baokit(tmp_path: Path) -> Shell:
    return Shell(tmp_path)


def test_version_in_the_path(baokit: Shell) -> None:
    for value in ("first", "second"):
        baokit("write", f"{baokit.path}#password", feed=value)
    first = f"{baokit.path}?version=1"
    baokit("delete", first)
    baokit("undelete", first)
    assert baokit("read", f"{first}#password") == "first"
    baokit("destroy", first)
    with pytest.raises(RuntimeError, match="VERSION_DESTROYED"):
        baokit("read", f"{first}#password")
    assert baokit("read", f"{baokit.path}#password") == "second"


def test_dash_is_a_standard_stream(baokit: Shell) -> None:
    baokit("write", f"{baokit.path}#password", "--file", "-", feed="s3cr3t")
    template = "{{ " + f"openbao+kv2://{baokit.path}#password" + " }}"
    assert baokit("inject", "-", "--output", "-", feed=template) == "s3cr3t"
    assert json.loads(baokit("export", baokit.path, "--format", "json", "--output", "-")) == {"password": "s3cr3t"}
    assert not (baokit.home / "-").exists()
    baokit("inject", "--output", "./-", feed=template)
    assert (baokit.home / "-").read_text() == "s3cr3t"


def test_run_with_a_stop_timeout(baokit: Shell) -> None:
    baokit("write", f"{baokit.path}#password", feed="s3cr3t")
    options = ["--stop-timeout", "5s", "--env-file", "-"]
    variables = f"PASSWORD=openbao+kv2://{baokit.path}#password\n"
    assert baokit("run", *options, "--", "printenv", "PASSWORD", feed=variables) == "s3cr3t\n"
