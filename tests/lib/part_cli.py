"""The suites of the `baokit` command."""

import sys
from pathlib import Path

import built
import part_python
import tools
from children import ROOT
from report import Part, says

LOGINS = ROOT / "tests" / "logins"


def cli(part: Part) -> None:
    """the `baokit` command, on the dev server and on a real OpenBao"""
    built.test(part, "baokit-cli".__eq__, "--test-threads=6", scope=built.CLIENT_SCOPE)


def cli_large(part: Part) -> None:
    """`baokit search` and `baokit rotations` on 50,000 secrets, with their requests, time and memory"""
    test = ["many_secrets::search_by_owner", "--nocapture"]
    built.test(part, "baokit-cli".__eq__, *test, scope=built.CLIENT_SCOPE, env={"BAOKIT_TEST_SECRETS": "50000"})


def cli_tools(part: Part) -> None:
    """the command beside other software: HAProxy, a JVM, OpenSSL, Node's dotenv and systemd"""
    tools.system_package("javac", "default-jdk-headless")
    env = {"NODE_PATH": str(tools.npm_packages("dotenv", ROOT / "cli" / "baokit" / "tests" / "dotenv"))}
    built.test(part, "baokit-cli".__eq__, "--test-threads=6", "--ignored", env=env)


def logins(part: Part) -> None:
    """the AWS login's identity and signature, compared with botocore's and checked by moto"""
    env = {"PYTHONPATH": str(tools.python_packages(LOGINS / "requirements.txt")), "BAOKIT": str(built.program("baokit"))}
    part.check("botocore and moto", [sys.executable, LOGINS / "test_aws.py", "--verbose"], env=env, timeout=300)
    part.check("credential sources", [sys.executable, LOGINS / "test_aws_sources.py"], env=env, timeout=300)


def psql(part: Part) -> None:
    """`baokit run` keeps psql working while the leader is killed, and psql and nginx across replacements"""
    binaries = built.programs("baokit", "baokit-openbao")
    _run_psql(part, binaries / "baokit", kills=1)
    script = [sys.executable, "-B", "tests/pools/harness/applications.py", binaries / "baokit", tools.nginx()]
    part.check("DATABASE_URL and nginx", script, expect=says("applications: ok"), env={"PROGRAMS": str(binaries)})


def wheel(part: Part) -> None:
    """like cli-psql, with the command of the installed wheel and five kills"""
    _run_psql(part, part_python.installed(part).with_name("baokit"), kills=5)


def times(part: Part) -> None:
    """times `baokit read` and `baokit run` beside `bao kv get`, and checks that templates take linear time"""
    part.require("the release build", ["cargo", "build", "--release", "--locked", "-p", "baokit-cli"])
    for script in ("tests/bench/command.py", "tests/bench/template.py"):
        part.check(script, [sys.executable, "-B", script, tools.target_folder() / "release" / "baokit"])


def _run_psql(part: Part, baokit: Path, kills: int) -> None:
    script = [sys.executable, "-B", "tests/pools/harness/psql.py", "--kills", kills, "--", baokit]
    part.check("psql with a leased user", script, expect=says("psql: ok"), env={"PROGRAMS": str(built.programs("ha-cluster"))})
