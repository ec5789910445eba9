"""Uses of the `baokit` command at commit 9a56cf04; never edited afterwards.

The files in 9a56cf04/ are that commit's `baokit export` of TEXTS (`secret.*`) and of FOLDER (`folder.*`).
"""

import json
import os
import subprocess
from pathlib import Path

import pytest

EXPORTS = Path(__file__).parent / "9a56cf04"
TEXTS = {
    "PLAIN": "s3cr3t",
    "EMPTY": "",
    "DIGITS": "007",
    "SPACES": " two words # no comment ",
    "QUOTES": "it's \"quoted\"",
    "ACCOUNT": "CORP\\svc\\new",
    "DOLLARS": "$HOME ${PLAIN} `id`",
    "QUOTED_DOLLARS": "'$HOME' ${PLAIN} `id`",
    "BRACES": "{{ .Name }}",
    "PEM": "-----BEGIN KEY-----\nQUJDRA==\n-----END KEY-----\n",
    "CRLF": "one\r\ntwo",
    "JSON_TEXT": '{"line": "a\\nb"}',
    "UNICODE": "p\u00e4ss \u2028 \U0001f511",
}
FOLDER: dict[str, dict[str, object]] = {
    "api": {"token": "NO", "ratio": 1.5, "tls": True, "pool": {"sizes": [1, 9]}},
    "db/main": {"password": "p@ss 'word'\n", "port": 5432},
}


class Shell:
    """Runs the command in a temporary folder. `uri` is a prefix that no other test uses."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.uri = f"openbao+kv2://secret/9a56cf04/command/{home.name}"

    def finish(self, *words: str | Path, feed: str = "", **variables: str) -> tuple[int, str]:
        env = {"PATH": os.environ["PATH"], "HOME": str(self.home), "BAO_ADDR": os.environ["RELEASED_DEV_URL"]}
        env |= {"BAO_TOKEN": "root", **variables}
        command = [os.environ["RELEASED_COMMAND"], *words]
        done = subprocess.run(command, input=feed.encode(), stdout=subprocess.PIPE, env=env, cwd=self.home, timeout=120)
        return done.returncode, done.stdout.decode()

    def __call__(self, *words: str | Path, feed: str = "", **variables: str) -> str:
        status, output = self.finish(*words, feed=feed, **variables)
        assert status == 0
        return output

    def read(self, name: str) -> object:
        return json.loads(self("read", f"{self.uri}/{name}"))


@pytest.fixture
def baokit(tmp_path: Path) -> Shell:
    return Shell(tmp_path)


@pytest.mark.parametrize("extension", ["env", "sh", "json", "yaml"])
def test_exported_secret_imports(baokit: Shell, extension: str) -> None:
    baokit("import", f"{baokit.uri}/app", EXPORTS / f"secret.{extension}")
    assert baokit.read("app") == TEXTS


@pytest.mark.parametrize("extension", ["json", "yaml"])
def test_exported_folder_imports_and_seeds(baokit: Shell, extension: str) -> None:
    file = EXPORTS / f"folder.{extension}"
    baokit("import", f"{baokit.uri}/", file)
    assert {name: baokit.read(name) for name in FOLDER} == FOLDER
    assert json.loads(baokit("export", f"{baokit.uri}/")) == FOLDER
    assert baokit("--dev", "--seed", file, "read", "openbao+kv2://secret/api#token") == "NO"


def test_exported_variables_update_a_folder(baokit: Shell) -> None:
    baokit("import", f"{baokit.uri}/", EXPORTS / "folder.json")
    baokit("write", f"{baokit.uri}/db/main#password", feed="changed")
    baokit("import", f"{baokit.uri}/", EXPORTS / "folder.env", "--prefix", "APP_")
    assert {name: baokit.read(name) for name in FOLDER} == FOLDER


def test_exported_env_file_runs(baokit: Shell) -> None:
    output = baokit("run", "--env-file", EXPORTS / "secret.env", "--", "printenv", *TEXTS)
    assert output == "".join(f"{text}\n" for text in TEXTS.values())


def test_import_options(baokit: Shell) -> None:
    uri = f"{baokit.uri}/app"
    baokit("write", uri, feed='{"a": "1", "b": "2"}')
    words = ["import", uri, "--format", "json", "--replace"]
    (plan,) = json.loads(baokit(*words, "--dry-run", "--json", feed='{"b": "3", "c": "4"}'))
    assert [plan[name] for name in ("uri", "added", "changed", "removed")] == [uri, ["c"], ["b"], ["a"]]
    assert baokit.read("app") == {"a": "1", "b": "2"}
    baokit(*words, feed='{"b": "3", "c": "4"}')
    baokit("export", uri, "--output", "app.env", "--prefix", "APP_")
    assert baokit("run", "--env-file", "app.env", "--", "printenv", "APP_B", "APP_C") == "3\n4\n"


def test_operations(baokit: Shell) -> None:
    uri, copy, moved = (f"{baokit.uri}/{name}" for name in ("db", "copy", "moved"))
    assert json.loads(baokit("write", uri, "--json", feed='{"password": "one", "old": 1}'))["new_version"] == 1
    baokit("patch", uri, feed='{"old": null}')
    baokit("write", f"{uri}#port", "--parse-json", feed="5432")
    baokit("rotate", f"{uri}#password", "--trim", feed="two\n")
    assert (baokit("read", f"{uri}#password", "--strong"), baokit.read("db")) == ("two", {"password": "two", "port": 5432})
    pinned = json.loads(baokit("read", f"{uri}?version=1#password", "--json"))
    assert (pinned["value"], pinned["version"]) == ("one", 1)
    baokit("rotate", f"{uri}#password", "--generate", "--length", "40", "--alphabet", "0123456789abcdef")
    assert len(baokit("read", f"{uri}#password")) == 40
    baokit("delete", uri)
    assert baokit.finish("read", uri) == (3, "")
    baokit("undelete", uri, "5")
    baokit("copy", uri, copy, "--all-versions")
    baokit("move", copy, moved, "--overwrite")
    baokit("destroy", uri, "1")
    versions = json.loads(baokit("versions", uri, "--json"))
    assert (versions["current_version"], versions["versions"][0]["destroyed"]) == (5, True)
    assert baokit("list", f"{baokit.uri}/") == "copy\ndb\nmoved\n"
    assert json.loads(baokit("search", f"{baokit.uri}/", "MOVED", "--json")) == [moved]
    assert baokit.finish("read", uri, BAO_TOKEN="unknown") == (4, "")
    assert baokit.finish("read", uri, "--no-such-option") == (2, "")


def test_run_sets_variables(baokit: Shell) -> None:
    uri = f"{baokit.uri}/db"
    baokit("write", uri, feed='{"user": "app", "password": "s3cr3t"}')
    (baokit.home / "app.env").write_text(f"# A comment\nexport MODE='a b'\nNAME={uri}#user\n")
    options = ["--env-file", "app.env", "--from", f"DB_={uri}", "--literal", "RAW"]
    script = 'echo "$PASSWORD,$MODE,$NAME,$DB_USER,${EXTRA-unset},${BAO_TOKEN-unset},$RAW"; exit 42'
    variables = {"PASSWORD": f"{uri}#password", "EXTRA": f"optional:{uri}#missing", "RAW": uri}
    expected = f"s3cr3t,a b,app,app,unset,unset,{uri}\n"
    assert baokit.finish("run", *options, "--", "sh", "-c", script, **variables) == (42, expected)
    assert baokit("run", "--keep-credentials", "--", "printenv", "BAO_TOKEN") == "root\n"
    assert baokit.finish("run", "--", "echo", "started", PASSWORD=f"{uri}#missing") == (3, "")
    assert baokit.finish("run", "--", "no-such-command") == (127, "")


def test_run_supervises_files_and_leases(baokit: Shell) -> None:
    baokit("write", f"{baokit.uri}/db#password", feed="s3cr3t")
    options = ["--file", f"KEY={baokit.uri}/db#password", "--signal", "USR1"]
    options += ["--watch", "--interval", "60s", "--stop-timeout", "5s"]
    role = "openbao+database://database/app"
    script = 'echo "$(cat "$KEY")" "$KEY" "$PGUSER" "$PGPASSWORD"; exit 7'
    variables = {"PGUSER": f"{role}#username", "PGPASSWORD": f"{role}#password"}
    status, output = baokit.finish("run", *options, "--", "sh", "-c", script, **variables)
    content, path, user, password = output.split()
    assert (status, content, Path(path).exists()) == (7, "s3cr3t", False)
    assert user != password and role not in output


def test_run_issues_a_certificate(baokit: Shell) -> None:
    key = "openbao+pki://pki/web?common_name=a.test#private_key"
    assert "PRIVATE KEY" in baokit("run", "--", "printenv", "TLS_KEY", TLS_KEY=key, BAO_ADDR=os.environ["RELEASED_REAL_URL"])
