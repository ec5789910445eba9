"""Jobs of 0.7 and of this version share a secret. The suite `rotation-mixed` builds the old command, and runs this file."""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
from command_job import APPLY, MONTHLY, TEST, rotate
from rotation_setup import URI, can_log_in, expire_lease
from targets import KEY

from baokit import Client

rotate_old = partial(rotate, programs=Path(os.environ["OLD_PROGRAMS"]))


class Pause:
    """A shell command that holds a step until the test releases it."""

    def __init__(self, file: Path) -> None:
        self.file = file
        self.command = f"touch {file}; while [ -e {file} ]; do sleep 0.05; done"

    def wait(self) -> None:
        deadline = time.monotonic() + 20
        while not self.file.exists():
            assert time.monotonic() < deadline, "the step didn't start"
            time.sleep(0.05)

    def release(self) -> None:
        self.file.unlink()


def assert_healthy(client: Client, version: int) -> None:
    assert (rotate(*MONTHLY).returncode, rotate_old(*MONTHLY).returncode) == (0, 0)
    assert (client.read(URI).version, can_log_in(client.read(URI).expose())) == (version, True)
    assert [status.state for status in client.rotation_status("openbao+kv2://secret/app/")] == ["ok"]


def test_failed_test_does_not_make_the_old_job_rotate(client: Client) -> None:
    assert rotate_old(*MONTHLY).returncode == 0
    client.write(KEY, "typo")
    assert "ROTATION_FAILED" in rotate(*MONTHLY).stderr
    assert (rotate_old(*MONTHLY).returncode, client.read(URI).version) == (0, 3)
    assert rotate_old().returncode == 0
    assert_healthy(client, 4)


@pytest.mark.parametrize("passes", [True, False], ids=["login before apply", "login after apply"])
def test_old_job_rotates_during_a_claimed_test(client: Client, tmp_path: Path, passes: bool) -> None:
    assert rotate().returncode == 0
    client.write(f"{URI}#note", "edited")
    in_test, in_apply = Pause(tmp_path / "test"), Pause(tmp_path / "apply")
    test = f"set -e; {TEST}; {in_test.command}" if passes else f"{in_test.command}; {TEST}"
    with ThreadPoolExecutor(2) as pool:
        testing = pool.submit(rotate, *MONTHLY, test=test)
        in_test.wait()
        rotating = pool.submit(rotate_old, apply=f"{APPLY}; {in_apply.command}")
        in_apply.wait()
        in_test.release()
        assert testing.result().returncode == 0
        in_apply.release()
        assert rotating.result().returncode == 0
    assert_healthy(client, 4)


def test_both_versions_start_together_after_an_edit(client: Client) -> None:
    assert rotate().returncode == 0
    for version in range(4, 44, 2):
        client.write(f"{URI}#note", str(version))
        with ThreadPoolExecutor(4) as pool:
            jobs = [pool.submit(rotate_old), *(pool.submit(rotate, *MONTHLY) for _ in range(3))]
        assert [job.result().stderr for job in jobs if job.result().returncode != 0] == []
        assert_healthy(client, version)


@pytest.mark.parametrize("is_old_slow", [True, False])
def test_each_version_recovers_from_a_slow_step_of_the_other(client: Client, is_old_slow: bool) -> None:
    slow, quick = (rotate_old, rotate) if is_old_slow else (rotate, rotate_old)
    assert slow(*MONTHLY, "--timeout", "4s", apply=f"{APPLY}; sleep 60").returncode != 0
    expire_lease(client)
    assert quick(*MONTHLY).returncode == 0
    assert_healthy(client, 2)
