"""Something happens between a failed rotation and its recovery. The stored password must work afterwards."""

import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
import targets
from postgres_server import Postgres
from rotate_db import set_password
from rotation_setup import URI, can_log_in, expire_lease, outage
from targets import KEY, AppliesLate, OnePassword, TwoPasswords

from baokit import BaokitError, Client

MOVED = "openbao+kv2://secret/moved"
both_recoveries = pytest.mark.parametrize("resumes", [True, False], ids=["resume", "new call"])


def crash(client: Client) -> tuple[str, str]:
    """Kills a job once only its staged password works, and expires its lease. Returns its operation ID and that password."""
    job = subprocess.run([sys.executable, "-B", targets.__file__], stdout=subprocess.PIPE, text=True, timeout=120)
    assert job.returncode == -signal.SIGKILL
    assert not can_log_in(client.read(URI).expose())
    expire_lease(client)
    return job.stdout.strip(), client.read(f"{URI}.baokit-stage#value").expose_str()


def recover(client: Client, operation_id: str, resumes: bool) -> str:
    """Returns the error code, or `ok`."""
    try:
        client.rotate_applied(KEY, client.rotation(operation_id=operation_id if resumes else None), OnePassword())
    except BaokitError as error:
        return error.code
    return "ok"


def assert_published(client: Client, password: str, version: int) -> None:
    secret = client.read(URI)
    assert can_log_in(secret.expose())
    assert (secret.expose()["password"], secret.version) == (password, version)


def test_call_after_outage_rotates_once(client: Client, postgres: Postgres) -> None:
    in_use = client.read(URI).expose()
    with outage(postgres), pytest.raises(BaokitError, match="apply failed"):
        client.rotate_applied(KEY, client.rotation(), TwoPasswords())
    expire_lease(client)
    done = client.rotate_applied(KEY, client.rotation(), TwoPasswords())
    assert can_log_in(in_use)
    assert done.new_version == 2
    assert TwoPasswords().test(client.read(URI))


@both_recoveries
def test_manual_repair_is_not_undone(client: Client, postgres: Postgres, resumes: bool) -> None:
    retired = client.read(URI).expose()
    operation_id, _ = crash(client)
    set_password("app_a", "repaired")
    client.write(KEY, "repaired")
    log = postgres.folder / "log"
    changes_before = log.read_text().count("ALTER ROLE")
    outcome = recover(client, operation_id, resumes)
    assert not can_log_in(retired)
    assert can_log_in(client.read(URI).expose())
    changes = log.read_text().count("ALTER ROLE") - changes_before
    assert (outcome, changes) == (("CAS_CONFLICT", 0) if resumes else ("ok", 1))


@both_recoveries
def test_password_survives_erased_record(client: Client, resumes: bool) -> None:
    operation_id, password = crash(client)
    # This is the request of `bao kv metadata put`.
    client.request("POST", "secret/metadata/app/db", {"custom_metadata": {"owner": "payments"}})
    assert recover(client, operation_id, resumes) == "ok"
    assert_published(client, password, 2)


@both_recoveries
def test_move_is_refused_until_recovery(client: Client, resumes: bool) -> None:
    operation_id, password = crash(client)
    with pytest.raises(BaokitError, match="rotation"):
        client.move(URI, MOVED)
    assert recover(client, operation_id, resumes) == "ok"
    assert_published(client, password, 2)
    client.move(URI, MOVED)


@both_recoveries
def test_password_survives_move_by_another_tool(client: Client, resumes: bool) -> None:
    operation_id, password = crash(client)
    client.write(MOVED, client.read(URI).expose())
    client.delete(URI)
    outcome = recover(client, operation_id, resumes)
    assert client.read(f"{URI}.baokit-stage#value").expose_str() == password
    assert outcome == "INDETERMINATE"
    client.undelete(URI, [1])
    expire_lease(client)
    assert recover(client, operation_id, resumes) == "ok"
    assert_published(client, password, 2)


@both_recoveries
def test_password_survives_edit_with_one_version(client: Client, resumes: bool) -> None:
    client.kv2("secret").patch_metadata("app/db", max_versions=1)
    operation_id, password = crash(client)
    client.write(f"{URI}#note", "edited")
    assert recover(client, operation_id, resumes) == "ok"
    assert_published(client, password, 3)
    assert client.read(f"{URI}#note").expose_str() == "edited"


@both_recoveries
def test_password_survives_late_apply(client: Client, resumes: bool) -> None:
    target = AppliesLate()
    rotation = client.rotation()
    with pytest.raises(BaokitError, match="apply failed"):
        client.rotate_applied(KEY, rotation, target)
    target.deliver()
    assert recover(client, rotation.operation_id, resumes) == "ok"
    assert_published(client, target.pending.expose()["password"], 2)


@both_recoveries
def test_rotation_continues_after_deleted_edit_and_rollback(client: Client, resumes: bool) -> None:
    operation_id, password = crash(client)
    client.write(f"{URI}#note", "edited")
    client.delete(URI)
    client.write(URI, client.read(f"{URI}?version=1").expose())
    assert recover(client, operation_id, resumes) == "ok"
    assert_published(client, password, 4)
    assert client.rotate_applied(KEY, client.rotation(), OnePassword()).new_version == 5


def test_staggered_jobs_rotate_each_secret_once(client: Client, postgres: Postgres) -> None:
    uris = {f"user_{number}": f"openbao+kv2://secret/many/{number}" for number in range(200)}
    postgres.sql("".join(f"CREATE ROLE {user} LOGIN ADMIN rotator;" for user in uris))
    for user, uri in uris.items():
        client.write(uri, {"user": user, "password": "first"})
    has_head_start = threading.Event()

    def job() -> None:
        with Client.from_env() as own:
            for user, uri in uris.items():
                own.rotate_applied(f"{uri}#password", own.rotation(if_older_than=timedelta(hours=1)), OnePassword())
                if user == "user_20":
                    has_head_start.set()

    with ThreadPoolExecutor() as threads:
        first = threads.submit(job)
        first.add_done_callback(lambda _: has_head_start.set())
        has_head_start.wait()
        job()
        first.result()
    stored = [client.read(uri) for uri in uris.values()]
    assert sum(secret.version != 2 for secret in stored) == 0
    assert all(can_log_in(secret.expose()) for secret in stored)
