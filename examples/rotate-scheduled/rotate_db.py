"""Switches secret/app/db to the other PostgreSQL user, with a new password, once in 30 days. See docs/guide/rotate.md."""

from datetime import timedelta

import psycopg
from psycopg.sql import SQL, Identifier

from baokit import Client, Secret, SecretValue


class AlternatingUsers:
    def create(self, old: Secret | None, generated: SecretValue) -> dict[str, str]:
        current = old.expose() if old else {}
        # Fail for a mistyped user: a guess could replace the password that is in use.
        user = {"app_a": "app_b", "app_b": "app_a"}[current["user"]]
        return {**current, "user": user, "password": generated.expose_str()}

    def apply(self, old: Secret | None, new: SecretValue) -> None:
        set_password(new.expose()["user"], new.expose()["password"])

    def test(self, new: SecretValue) -> None:
        login = new.expose()
        psycopg.connect(user=login["user"], password=login["password"], connect_timeout=5).close()

    def undo(self, old: Secret | None, new: SecretValue) -> None:
        set_password(new.expose()["user"], None)


def set_password(user: str, password: str | None) -> None:
    with psycopg.connect(connect_timeout=5, options="-c statement_timeout=5s") as admin:
        # Send only a hash, because the server may log the statement.
        hashed = password and admin.pgconn.encrypt_password(password.encode(), user.encode()).decode()
        admin.execute(SQL("ALTER ROLE {} PASSWORD {}").format(Identifier(user), hashed))


if __name__ == "__main__":
    with Client.from_env(allowed_mounts=["secret"]) as client:
        rotation = client.rotation(if_older_than=timedelta(days=30))
        done = client.rotate_applied("openbao+kv2://secret/app/db", rotation, AlternatingUsers())
        print("not due" if done.old_version == done.new_version else "rotated")
