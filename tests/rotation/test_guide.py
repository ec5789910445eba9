"""Runs the job of docs/guide/rotate.md, in Python and with the command, with only the permissions that the page names."""

import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from openbao_server import PROGRAMS, OpenBao
from postgres_server import Postgres, find_program
from rotation_setup import EXAMPLE, ROOT, URI, can_log_in, expire_lease, outage, token_environment

from baokit import Client

PAGE = (ROOT / "docs" / "guide" / "rotate.md").read_text()
COMMAND, MONITOR = re.findall(r"\n\n```sh\n(.*?)```", PAGE, re.DOTALL)
PYTHON = shlex.join([sys.executable, "-c", (EXAMPLE / "rotate_db.py").read_text()])
JOB_POLICY = (EXAMPLE / "policy.hcl").read_text()
MONITOR_POLICY = 'path "secret/metadata/app/*" { capabilities = ["list", "read"] }'

each_job = pytest.mark.parametrize("job", [PYTHON, COMMAND], ids=["Python", "command"])
Succeeds = Callable[..., bool]


@pytest.fixture
def succeeds(openbao: OpenBao, tmp_path: Path) -> Succeeds:
    path = os.pathsep.join([str(PROGRAMS), str(Path(find_program("psql")).parent), os.environ["PATH"]])

    def run(script: str, policy: str = JOB_POLICY) -> bool:
        for documented, actual in {"/usr/local/bin": PROGRAMS, "/opt/rotate": EXAMPLE, "/var/log/rotate": tmp_path}.items():
            script = script.replace(documented, str(actual))
        env = os.environ | token_environment(openbao, policy) | {"PATH": path}
        return subprocess.call(["sh", "-ec", script], cwd=tmp_path, env=env, stdin=subprocess.DEVNULL, timeout=120) == 0

    return run


def logins(client: Client) -> list[dict[str, str]]:
    """Returns every version of the secret, oldest first."""
    return [client.read(f"{URI}?version={number + 1}").expose() for number in range(client.read(URI).version)]


@each_job
def test_users_alternate_once_per_period(
    client: Client, postgres: Postgres, succeeds: Succeeds, job: str, capfd: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    assert succeeds(job)
    assert succeeds(job)
    assert [can_log_in(login) for login in logins(client)] == [True, True]
    assert succeeds(MONITOR, MONITOR_POLICY)

    # Drop the record too, since the status also dates a rotation by the version that it names.
    old = {"baokit_rotated": "2020-01-01T00:00:00Z", "baokit_rotation": None}
    client.kv2("secret").patch_metadata("app/db", custom_metadata=old)
    assert not succeeds(MONITOR, MONITOR_POLICY)
    assert succeeds(job)
    assert [(login["user"], can_log_in(login)) for login in logins(client)] == [
        ("app_a", False), ("app_b", True), ("app_a", True),
    ]
    assert client.read(f"{URI}#note").expose_str() == "first"
    assert list(client.list("openbao+kv2://secret/app/")) == ["db"]

    logs = (postgres.folder / "log").read_text() + "".join(capfd.readouterr())
    if job == COMMAND:
        logs += (tmp_path / "db.log").read_text()
        assert "Wrote version 3." in logs
    assert "PASSWORD 'SCRAM-SHA-256" in logs
    assert not any(login["password"] in logs for login in logins(client))


@each_job
def test_outage_alerts_and_next_run_recovers(client: Client, postgres: Postgres, succeeds: Succeeds, job: str) -> None:
    with outage(postgres):
        assert not succeeds(job)
    expire_lease(client)
    assert not succeeds(MONITOR, MONITOR_POLICY)
    assert succeeds(job)
    assert [can_log_in(login) for login in logins(client)] == [True, True]
    assert succeeds(MONITOR, MONITOR_POLICY)


@each_job
def test_failed_login_publishes_nothing(client: Client, postgres: Postgres, succeeds: Succeeds, job: str) -> None:
    postgres.sql("ALTER ROLE app_b NOLOGIN")
    has_succeeded = succeeds(job)
    postgres.sql("ALTER ROLE app_b LOGIN")
    assert not has_succeeded
    assert postgres.sql("SELECT rolpassword IS NULL FROM pg_authid WHERE rolname = 'app_b'") == ["t"]
    assert [can_log_in(login) for login in logins(client)] == [True]
    expire_lease(client)
    assert succeeds(job)
    assert [can_log_in(login) for login in logins(client)] == [True, True]


@each_job
def test_two_runs_without_period_retire_leaked_password(client: Client, succeeds: Succeeds, job: str) -> None:
    forced = job.replace("if_older_than=timedelta(days=30)", "").replace("--if-older-than 30d ", "")
    assert succeeds(forced)
    assert succeeds(forced)
    assert [can_log_in(login) for login in logins(client)] == [False, True, True]


@each_job
def test_mistyped_user_keeps_the_login_in_use(client: Client, succeeds: Succeeds, job: str) -> None:
    client.write(f"{URI}#user", "app_aa")
    assert not succeeds(job)
    assert [can_log_in(login) for login in logins(client)] == [True, False]


def test_step_does_not_apply_null_as_text(client: Client, succeeds: Succeeds, tmp_path: Path) -> None:
    (tmp_path / "input").write_text(json.dumps({"new": {"user": "app_b", "password": None}}))
    assert not succeeds("/opt/rotate/step apply <input")
    assert not any(can_log_in({"user": "app_b", "password": password}) for password in ("null", ""))


def test_step_rejects_wrong_password(client: Client, succeeds: Succeeds, tmp_path: Path) -> None:
    [login] = logins(client)
    for password, is_accepted in [(login["password"], True), ("wrong", False)]:
        (tmp_path / "input").write_text(json.dumps({"new": login | {"password": password}}))
        assert succeeds("/opt/rotate/step test <input") == is_accepted


def test_monitor_alerts_if_job_never_ran(client: Client, openbao: OpenBao, succeeds: Succeeds) -> None:
    client.rotate_with("openbao+kv2://secret/app/neighbour#token", client.rotation(must_exist=False))
    try:
        assert succeeds(MONITOR.replace("--secret db", ""), MONITOR_POLICY)
        assert not succeeds(MONITOR, MONITOR_POLICY)
    finally:
        openbao.request("DELETE", "secret/metadata/app/neighbour")
