"""Runs SQL that creates database objects as the owner role, because PostgreSQL can't drop a user that owns one."""

from __future__ import annotations

import re
from contextlib import contextmanager, nullcontext
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .._pool_connector import Connection

# libpq's status of a session that is outside any transaction.
IDLE = 0

# CREATE is a reserved word, so it is a command wherever it isn't quoted. That includes the body of a DO block.
_COMMAND = re.compile(
    r"""
    \bALTER \s+ DEFAULT \s+ PRIVILEGES\b
    | \bCREATE\b (?! \s+ (OR \s+ REPLACE \s+)? (GLOBAL \s+ | LOCAL \s+ | UNIQUE \s+ | CONSTRAINT \s+)? (
        TEMP | TEMPORARY                        # These are dropped with the session.
        | INDEX | POLICY | RULE | TRIGGER       # These belong to their table's owner.
        | DATABASE | SUBSCRIPTION | TABLESPACE  # These can't be created in a transaction.
    )\b)
    """,
    re.IGNORECASE | re.VERBOSE,
)
_QUOTED_OR_COMMENT = re.compile(r"""\b[Ee]'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|--[^\n]*|/\*.*?\*/""", re.DOTALL)


def creates_object(sql: object, connection: Connection) -> bool:
    """Returns `True` if the current role would own something that `sql` creates."""
    if hasattr(sql, "as_string"):
        sql = sql.as_string(connection)
    text = sql.decode(errors="replace") if isinstance(sql, bytes) else str(sql)
    # Every query passes through here, and few contain the words at all.
    return bool(_COMMAND.search(text) and _COMMAND.search(_QUOTED_OR_COMMENT.sub(" ", text)))


@contextmanager
def local_role(connection: Connection, role: str) -> Iterator[None]:
    """Switches to `role`, unless the application has set a role itself.

    The switch is local to a transaction, so no failure can leave a pooled session with that role.
    """
    needs_transaction = connection.autocommit and connection.info.transaction_status == IDLE
    with connection.transaction() if needs_transaction else nullcontext(), connection.cursor() as cursor:
        cursor.execute("SELECT set_config('role', %s, true) WHERE current_setting('role') = 'none'", [role])
        has_switched = cursor.fetchone()
        yield
        if has_switched:
            cursor.execute("SELECT set_config('role', 'none', true)")


def set_role(connection: Connection, role: str) -> None:
    """Switches a new session to `role` permanently, or closes it."""
    try:
        with connection.cursor() as cursor:
            cursor.execute("SELECT set_config('role', %s, false)", [role])
        connection.commit()
    except BaseException:
        connection.close()
        raise


def role_option(role: str) -> str:
    """Returns the item of PGOPTIONS that starts a session as `role`."""
    return "-c role=" + re.sub(r"[\\\s]", r"\\\g<0>", role, flags=re.ASCII)
