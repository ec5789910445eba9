"""Steps that format a secret instead of exposing it must not report a successful rotation."""

import pytest
from rotate_db import set_password
from rotation_setup import URI, can_log_in, expire_lease
from targets import KEY, OnePassword

from baokit import BaokitError, Client, Secret, SecretValue

WARNING = "the target's password may be the placeholder and must be reset"


class Formats(OnePassword):
    """`apply` and `test` use the placeholder as the password."""

    def apply(self, old: Secret | None, new: SecretValue) -> None:
        set_password("app_a", f"{new}")

    def test(self, new: SecretValue) -> bool:
        return can_log_in({"user": "app_a", "password": f"{new}"})


class FormatsInUndo(Formats):
    def undo(self, old: Secret | None, new: SecretValue) -> None:
        set_password("app_a", f"{old}")


class CannotUndo(Formats):
    def undo(self, old: Secret | None, new: SecretValue) -> None:
        raise ConnectionError


class Logs(OnePassword):
    def test(self, new: SecretValue) -> bool:
        print(f"testing {new}")
        return super().test(new)


def test_formatted_password_is_undone_and_not_published(client: Client) -> None:
    # The second call starts with a recovery.
    for _ in range(2):
        with pytest.raises(BaokitError, match=f"ROTATION_FAILED.*{WARNING}"):
            client.rotate_applied(KEY, client.rotation(), Formats())
        stored = client.read(URI)
        assert stored.version == 1
        assert can_log_in(stored.expose())


def test_undo_that_formats_is_not_reported_as_restoring(client: Client) -> None:
    with pytest.raises(BaokitError, match=WARNING) as raised:
        client.rotate_applied(KEY, client.rotation(), FormatsInUndo())
    assert "restored" not in str(raised.value)
    # The password isn't random, so the account can still log in to reset it.
    assert can_log_in({"user": "app_a", "password": f"{client.read(URI)}"})
    assert client.rotate_applied(KEY, client.rotation(), OnePassword()).new_version == 2
    assert can_log_in(client.read(URI).expose())


def test_recovery_that_only_tests_also_warns(client: Client) -> None:
    with pytest.raises(BaokitError, match=WARNING):
        client.rotate_applied(KEY, client.rotation(), CannotUndo())
    assert can_log_in({"user": "app_a", "password": "SecretValue([redacted])"})
    expire_lease(client)
    client.write(KEY, "edited")
    with pytest.raises(BaokitError, match=f"test failed for the stored value.*{WARNING}"):
        client.rotate_applied(KEY, client.rotation(), Formats())


def test_step_that_only_logs_succeeds(client: Client, capsys: pytest.CaptureFixture[str]) -> None:
    assert client.rotate_applied(KEY, client.rotation(), Logs()).new_version == 2
    assert can_log_in(client.read(URI).expose())
    assert "[redacted]-" in capsys.readouterr().out
