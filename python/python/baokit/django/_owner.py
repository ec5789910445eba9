"""Runs SQL that creates database objects as the owner role, because PostgreSQL can't drop a user that owns one."""

import re
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

from .._baokit import _classify
from .._pool_connector import Connection

# libpq's status of a session that is outside any transaction, and of one in a transaction that hasn't failed.
IDLE, _IN_TRANSACTION = 0, 2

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
# Code that `_COMMAND` matches, but that leaves the session's user with nothing to own.
_LEAVES_NO_OBJECT = re.compile(
    r"""
    # Everything from a `SET ROLE` to the statement that ends its effect.
    (^ | ; | \bBEGIN\b) \s* SET \s+ ((?P<local> LOCAL) \s+ | SESSION \s+)? ROLE\b (?! [\s=]* (TO \s+)? (NONE | DEFAULT)\b)
      .*? (?= $ | ; \s* ((RE)?SET \s+ (LOCAL \s+ | SESSION \s+)? ROLE | (?(local) (COMMIT | ROLLBACK) | DISCARD))\b)
    | (\. | \bAS \s+) CREATE\b                                      # A column's name.
    | \bALTER \s+ DEFAULT \s+ PRIVILEGES \s+ FOR\b
    | \bCREATE \s* (, | ON\b)                                       # The privilege, in GRANT and REVOKE.
    | \bCREATE \s+ (GROUP | ROLE | USER (?! \s+ MAPPING\b))\b       # A role has no owner.
    | \bCREATE \s+ (\w+ \s+){1,4} pg_temp\.                         # This is dropped with the session.
    """,
    re.DOTALL | re.IGNORECASE | re.VERBOSE,
)
_STATIC_ROLE = re.compile(r"://.+/static-creds/[^/]+$")
_QUOTED_OR_COMMENT = re.compile(
    r"""
    \bE'(?:[^'\\]|\\.|'')*' | '[^']*' | "[^"]*" | --[^\n]* | /\*.*?\*/
    | %\( [^)]+ \) [bst]  # A named placeholder, such as %(create)s.
    | (?P<do> \bDO \s+ (LANGUAGE \s+ \w+ \s+)? )? (?<!\w) (?P<tag> \$ ([^\W\d]\w*)? \$ ) (?P<body> .*?) (?P=tag)
    """,
    re.DOTALL | re.IGNORECASE | re.VERBOSE,
)
_INNER_COMMIT = re.compile(r"(^|;|\b(BEGIN|ELSE|LOOP|THEN)\b)\s*(COMMIT|ROLLBACK)\b[^;]*;\s*\S", re.IGNORECASE)


def creating_code(sql: object, connection: Connection) -> str | None:
    """Returns `sql` without its strings, comments and placeholders, if the current role would own something that it creates."""
    if hasattr(sql, "as_string"):
        sql = sql.as_string(connection)
    text = sql.decode(errors="replace") if isinstance(sql, bytes) else str(sql)
    # Every query passes through here, and few contain the words at all.
    lower = text.lower()
    code = _code(text) if "create" in lower or "privileges" in lower else ""
    return code if _COMMAND.search(code) else None


def _code(text: str) -> str:
    return _QUOTED_OR_COMMENT.sub(lambda match: f" {_code(match['body'])} " if match["do"] else " ", text)


def leaves_object(code: str) -> bool:
    """Returns `False` if `code` sets its own role first, or creates nothing that would prevent dropping the user."""
    return bool(_COMMAND.search(_LEAVES_NO_OBJECT.sub(" ", code)))


def is_leased(uri: str) -> bool:
    """Returns `True` if the credential's user is temporary, unlike that of a static role or a KV secret."""
    return _classify(uri)[0] == "lease" and not _STATIC_ROLE.search(uri)


def fits_one_transaction(code: str) -> bool:
    """Returns `False` if `code` continues after it has ended a transaction, and with it the role of `local_role`."""
    return not _INNER_COMMIT.search(code)


@contextmanager
def local_role(connection: Connection, role: str) -> Iterator[None]:
    """Switches to `role`, unless the application has set a role itself.

    The switch is local to a transaction, so no failure can leave a pooled session with that role.
    """
    needs_transaction = connection.autocommit and connection.info.transaction_status == IDLE
    with connection.transaction() if needs_transaction else nullcontext(), connection.cursor() as cursor:
        cursor.execute("SELECT set_config('role', %s, true) WHERE current_setting('role') = 'none'", [role])
        has_switched = cursor.fetchone()
        try:
            yield
        finally:
            # The transaction outlives an error that the driver raises before it sends the statement.
            if has_switched and connection.info.transaction_status == _IN_TRANSACTION:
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
