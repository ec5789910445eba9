"""Uses of the `baokit` command at commit 7891dbf9; never edited afterwards."""

import json
import os
import subprocess
from pathlib import Path


def baokit(home: Path, *words: str, feed: str = "", status: int = 0) -> str:
    env = {"PATH": os.environ["PATH"], "HOME": str(home), "BAO_ADDR": os.environ["RELEASED_DEV_URL"], "BAO_TOKEN": "root"}
    command = [os.environ["RELEASED_COMMAND"], *words]
    done = subprocess.run(command, input=feed, capture_output=True, text=True, env=env, cwd=home, timeout=120)
    assert done.returncode == status, done.stderr
    return done.stdout


def test_folder_is_moved_restored_and_destroyed(tmp_path: Path) -> None:
    old, new = "secret/7891dbf9/command/old/", "secret/7891dbf9/command/new/"
    for name in ("api", "db/main"):
        baokit(tmp_path, "write", f"{old}{name}#key", feed=name)
    assert '"create"' in json.dumps(json.loads(baokit(tmp_path, "copy", "-r", old, new, "--dry-run", "--json")))

    for _ in range(2):
        baokit(tmp_path, "move", "-r", old, new, "--yes")
    assert baokit(tmp_path, "read", f"{new}db/main#key") == "db/main"

    baokit(tmp_path, "undelete", "-r", old, "--within", "1h", "--yes")
    assert baokit(tmp_path, "read", f"{old}api#key") == "api"
    baokit(tmp_path, "delete", "-r", old, "--yes")
    baokit(tmp_path, "destroy", "--all", "-r", old, "--yes")
    baokit(tmp_path, "delete", "-r", old, "--yes", status=3)


def test_write_checks_the_version(tmp_path: Path) -> None:
    key = "secret/7891dbf9/command/form#key"
    baokit(tmp_path, "write", key, "--cas", "0", feed="first")
    baokit(tmp_path, "write", key, "--cas", "0", feed="second", status=1)
    assert baokit(tmp_path, "read", key) == "first"
