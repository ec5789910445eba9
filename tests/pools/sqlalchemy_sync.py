"""The pool driver for SQLAlchemy with a handle. Its argument is the database driver: psycopg or pg8000."""

import os
import sys

from sqlalchemy import create_engine, text
from sqlalchemy.exc import OperationalError

from baokit import Client
from baokit.sqlalchemy import use_credential

QUERY = text(os.environ.get("POOL_QUERY", "SELECT session_user::text FROM items"))
URL = os.environ.get("POOL_URL") or "postgresql+{}://{PGHOST}:{PGPORT}/{PGDATABASE}".format(sys.argv[1], **os.environ)

with Client.from_env() as client, client.keep(os.environ["POOL_URI"]) as kept:
    engine = create_engine(URL, pool_size=4, max_overflow=0, pool_timeout=int(os.environ["POOL_TIMEOUT"]))
    use_credential(engine, kept)
    for line in sys.stdin:
        try:
            with engine.connect() as first, engine.connect() as second:
                if line.strip() == "insert":
                    first.execute(text("INSERT INTO items VALUES (2)"))
                users = [first.scalar(QUERY), second.scalar(QUERY)]
                if line.strip() == "reconnect":
                    first.invalidate()
                    second.invalidate()
            print("ok", *users, flush=True)
        except Exception as error:
            print("error", "pool" if isinstance(error, OperationalError) else "", *str(error).split(), flush=True)
    engine.dispose()
