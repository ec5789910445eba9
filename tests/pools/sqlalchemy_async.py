"""The pool driver for SQLAlchemy with asyncpg, a client and a URI."""

import asyncio
import os
import sys

from sqlalchemy import text
from sqlalchemy.exc import OperationalError
from sqlalchemy.ext.asyncio import create_async_engine

from baokit import AsyncClient
from baokit.sqlalchemy import use_credential

QUERY = text("SELECT session_user::text FROM items")
TIMEOUT = int(os.environ["POOL_TIMEOUT"])


async def main() -> None:
    async with AsyncClient.from_env() as client:
        engine = create_async_engine("postgresql+asyncpg://", pool_size=4, max_overflow=0, pool_timeout=TIMEOUT)
        use_credential(engine, client, os.environ["POOL_URI"])
        while line := await asyncio.to_thread(sys.stdin.readline):
            try:
                async with engine.connect() as first, engine.connect() as second:
                    if line.strip() == "insert":
                        await first.execute(text("INSERT INTO items VALUES (2)"))
                    users = [await first.scalar(QUERY), await second.scalar(QUERY)]
                    if line.strip() == "reconnect":
                        await first.invalidate()
                        await second.invalidate()
                print("ok", *users, flush=True)
            except Exception as error:
                print("error", "pool" if isinstance(error, OperationalError) else "", *str(error).split(), flush=True)
        await engine.dispose()


asyncio.run(main())
