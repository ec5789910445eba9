"""Uses of the `baokit` command at commit e79e3c5a; never edited afterwards."""

import json
import os
import subprocess
from pathlib import Path

import pytest


class Shell:
    """Runs the command in a temporary folder. `path` is a short path that no other test uses, and `uri` its long form."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.path = f"secret/e79e3c5a/command/{home.name}"
        self.uri = f"openbao+kv2://{self.path}"
        self.env = {"PATH": os.environ["PATH"], "HOME": str(home)}
        self.env |= {"BAO_ADDR": os.environ["RELEASED_DEV_URL"], "BAO_TOKEN": "root"}

    def __call__(self, *words: str, feed: str = "", **variables: str) -> str:
        command, env = [os.environ["RELEASED_COMMAND"], *words], self.env | variables
        done = subprocess.run(
            command, input=feed.encode(), stdout=subprocess.PIPE, env=env, cwd=self.home, timeout=120, check=True
        )
        return done.stdout.decode()


@pytest.fixture
def baokit(tmp_path: Path) -> Shell:
    return Shell(tmp_path)


def test_short_paths(baokit: Shell) -> None:
    baokit("write", f"{baokit.path}/db#password", feed="s3cr3t")
    assert baokit("read", f"{baokit.path}/db#password") == baokit("read", f"{baokit.uri}/db#password") == "s3cr3t"
    assert baokit("list", f"{baokit.path}/") == "db\n"


def test_inject(baokit: Shell) -> None:
    baokit("write", f"{baokit.path}#password", feed="p@ss word")
    filters = ["", " | url", " | json", " | shell", " | base64", " | base64 | base64-decode"]
    template = ",".join("{{ " + f"{baokit.uri}#password{text}" + " }}" for text in filters) + ",{{ other }}"
    expected = "p@ss word,p%40ss%20word,\"p@ss word\",'p@ss word',cEBzcyB3b3Jk,p@ss word,{{ other }}"
    assert baokit("inject", feed=template) == expected
    (baokit.home / "app.in").write_text(template)
    baokit("inject", "app.in", "--output", "app.conf", "--file-mode", "640")
    output = baokit.home / "app.conf"
    assert (output.read_text(), output.stat().st_mode & 0o777) == (expected, 0o640)


def test_run_fills_placeholders(baokit: Shell) -> None:
    baokit("write", f"{baokit.path}#password", feed="p@ss")
    text = "db://app:{{ " + f"{baokit.uri}#password | url" + " }}@host"
    (baokit.home / "app.env").write_text(f"FROM_FILE='{text}'\n")
    (baokit.home / "app.in").write_text(text)
    options = ["--env-file", "app.env", "--render", "RENDERED", "--template", "app.in=app.conf"]
    script = 'echo "$FROM_FILE"; echo "$RENDERED"; cat app.conf'
    assert baokit("run", *options, "--", "sh", "-c", script, RENDERED=text).split() == ["db://app:p%40ss@host"] * 3


def test_kv1_and_leases(baokit: Shell) -> None:
    assert baokit("read", "legacy/app#user", BAO_ADDR=os.environ["RELEASED_REAL_URL"]) == "app"
    user = baokit("run", "--", "printenv", "NAME", NAME="openbao+lease://database/app#username").strip()
    assert user and "openbao+" not in user


def test_login_whoami_and_logout(baokit: Shell) -> None:
    del baokit.env["BAO_TOKEN"]
    baokit.env["BAO_ADDR"] = os.environ["RELEASED_REAL_URL"]
    baokit("login", "--method", "userpass", "--mount", "userpass", "--username", "app", feed="password\n")
    assert (baokit.home / ".vault-token").exists()
    assert "app" in json.loads(baokit("whoami", "--json"))["policies"]
    baokit("logout")
    assert not (baokit.home / ".vault-token").exists()
