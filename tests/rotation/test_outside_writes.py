"""Someone rolls back, mistypes or deletes the password between two rotations."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from command_job import MONTHLY, rotate
from rotation_setup import URI, can_log_in
from targets import KEY, OnePassword

from baokit import BaokitError, Client, SecretValue


class Job(OnePassword):
    def __init__(self) -> None:
        self.logins: list[bool] = []

    def test(self, new: SecretValue) -> bool:
        works = super().test(new)
        self.logins.append(works)
        return works

    def run(self) -> str:
        """Returns `rotated`, `not due` or the error code."""
        with Client.from_env() as client:
            try:
                done = client.rotate_applied(KEY, client.rotation(if_older_than=timedelta(days=30)), self)
            except BaokitError as error:
                return error.code
        return "not due" if done.old_version == done.new_version else "rotated"

    def run_on_eight_hosts(self) -> set[str]:
        with ThreadPoolExecutor(8) as pool:
            return set(pool.map(lambda _: self.run(), range(8)))


@pytest.fixture
def job(client: Client) -> Job:
    assert Job().run() == "rotated"
    return Job()


def states(client: Client) -> list[str]:
    return [status.state for status in client.rotation_status("openbao+kv2://secret/app/")]


def test_unchanged_secret_is_not_tested(client: Client, job: Job) -> None:
    before = client.metadata(URI)
    assert (job.run(), job.logins, client.metadata(URI)) == ("not due", [], before)


@pytest.mark.parametrize("mistake", ["rollback", "typo"])
def test_dead_password_fails_all_jobs_after_one_login(client: Client, job: Job, mistake: str) -> None:
    working = client.read(URI).expose()
    first = client.read(f"{URI}?version=1").expose()
    client.write(URI, first if mistake == "rollback" else working | {"password": "typo"})
    assert "ROTATION_FAILED" in job.run_on_eight_hosts()
    assert job.run_on_eight_hosts() == {"ROTATION_FAILED"}
    assert "version 3 was written after the rotation to version 2" in rotate(*MONTHLY).stderr
    assert (job.logins, states(client), can_log_in(working)) == ([False], ["stuck"], True)

    client.write(URI, working)
    assert job.run_on_eight_hosts() == {"not due"}
    assert (job.logins, states(client)) == ([False, True], ["ok"])


def test_deletion_fails_the_job_until_it_is_undone(client: Client, job: Job) -> None:
    client.delete(URI)
    assert job.run() == "SECRET_DELETED"
    client.undelete(URI, [2])
    assert (job.run(), job.logins) == ("not due", [])
