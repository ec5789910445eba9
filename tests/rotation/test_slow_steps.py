"""`apply` sets the only password, and then always outlasts the timeout."""

import time
from pathlib import Path

from command_job import APPLY, MONTHLY, rotate
from rotation_setup import URI, can_log_in, expire_lease
from targets import KEY, OnePassword

from baokit import Client, Secret, SecretValue

# Long enough for the requests and the test before `apply`, also on a busy machine.
TIMEOUT = 4


def test_command_restores_the_stored_password_in_each_run(client: Client, tmp_path: Path) -> None:
    applied = tmp_path / "applied"
    for run in range(1, 7):
        job = rotate(*MONTHLY, "--timeout", f"{TIMEOUT}s", apply=f"{APPLY} && echo >> {applied} && sleep 60")
        assert job.returncode != 0
        assert f"the timeout of {TIMEOUT}s ran out in the step apply, but the stored value should still work" in job.stderr
        assert applied.read_text().count("\n") == run
        assert can_log_in(client.read(URI).expose())
        expire_lease(client)
    assert rotate(*MONTHLY).returncode == 0
    assert (client.read(URI).version, can_log_in(client.read(URI).expose())) == (2, True)


def test_recovery_tests_both_values_after_a_stopped_apply(client: Client) -> None:
    assert rotate(apply=f"{APPLY} && false", undo="false").returncode != 0
    expire_lease(client)
    assert rotate("--timeout", f"{TIMEOUT}s", apply="sleep 60").returncode == 0
    assert (client.read(URI).version, can_log_in(client.read(URI).expose())) == (2, True)


class SlowApply(OnePassword):
    def apply(self, old: Secret | None, new: SecretValue) -> None:
        super().apply(old, new)
        time.sleep(TIMEOUT)


def test_python_publishes(client: Client) -> None:
    assert client.rotate_applied(KEY, client.rotation(), SlowApply(), timeout=TIMEOUT).new_version == 2
    assert can_log_in(client.read(URI).expose())
    assert list(client.list("openbao+kv2://secret/app/")) == ["db"]
