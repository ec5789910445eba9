"""Steps that rotate the key `password` on PostgreSQL. As a script, starts a rotation and dies after `apply`."""

import os
import signal

from rotate_db import set_password
from rotation_setup import URI, can_log_in

from baokit import Client, Secret, SecretValue

KEY = f"{URI}#password"
USERS = ("app_a", "app_b")


class OnePassword:
    """The secret's user has a single password."""

    def apply(self, old: Secret | None, new: SecretValue) -> None:
        set_password(new.expose()["user"], new.expose()["password"])

    def test(self, new: SecretValue) -> bool:
        return can_log_in(new.expose())

    def undo(self, old: Secret | None, new: SecretValue) -> None:
        if old:
            set_password(old.expose()["user"], old.expose()["password"])


class AppliesLate(OnePassword):
    """`apply` times out, and its request takes effect in `deliver`."""

    def apply(self, old: Secret | None, new: SecretValue) -> None:
        self.pending = new
        raise TimeoutError

    def deliver(self) -> None:
        super().apply(None, self.pending)


class DiesAfterApply(OnePassword):
    def apply(self, old: Secret | None, new: SecretValue) -> None:
        super().apply(old, new)
        os.kill(os.getpid(), signal.SIGKILL)


class TwoPasswords:
    """The current and the previous password both work, each for one of two users."""

    def apply(self, old: Secret | None, new: SecretValue) -> None:
        set_password(self._spare_user(old), new.expose()["password"])

    def test(self, new: SecretValue) -> bool:
        return any(can_log_in(new.expose() | {"user": user}) for user in USERS)

    def undo(self, old: Secret | None, new: SecretValue) -> None:
        set_password(self._spare_user(old), None)

    def _spare_user(self, old: Secret | None) -> str:
        return "app_b" if old and can_log_in(old.expose() | {"user": "app_a"}) else "app_a"


if __name__ == "__main__":
    with Client.from_env() as client:
        rotation = client.rotation()
        print(rotation.operation_id, flush=True)
        client.rotate_applied(KEY, rotation, DiesAfterApply())
