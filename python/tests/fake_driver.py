"""A database driver whose server is down. Like real ones, it has the password in several frames and exceptions."""

import sqlite3

passwords: list[str] = []


def connect(*_: object, password: str, **__: object) -> None:
    passwords.append(password)
    # The frames of this exception are only in the cause's traceback.
    raise sqlite3.OperationalError("connection refused") from _attempt(f"password={password}")


def _attempt(conninfo: str) -> OSError | None:
    try:
        _open(conninfo)
    except OSError as error:
        return error
    return None


def _open(conninfo: str) -> None:
    raise ConnectionRefusedError
