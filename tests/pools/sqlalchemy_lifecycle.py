"""Uses one SQLAlchemy engine across forks, and across two lifespans of an asyncio application."""

import asyncio
import os
import traceback
from collections.abc import Callable

from sqlalchemy import Engine, create_engine, text
from sqlalchemy.ext.asyncio import AsyncEngine, create_async_engine

from baokit import AsyncClient, Client
from baokit.sqlalchemy import use_credential

URI = os.environ["POOL_URI"]
SESSION = text("SELECT session_user::text, pg_backend_pid() FROM items")


def session(engine: Engine) -> tuple[str, int]:
    with engine.connect() as connection:
        user, process = connection.execute(SESSION).one()
    return user, process


def check_fork(engine: Engine, in_child: Callable[[], None]) -> None:
    """Checks that a child gets its own user, and leaves the parent's session and user alone."""
    parent = session(engine)
    if (child := os.fork()) == 0:
        try:
            in_child()
            assert session(engine)[0] != parent[0]
            engine.dispose()
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
    assert session(engine) == parent


def client_and_uri_follow_a_fork() -> None:
    with Client.from_env() as client:
        engine = create_engine("postgresql+psycopg://", pool_pre_ping=True)
        use_credential(engine, client, URI)
        check_fork(engine, lambda: None)
        engine.dispose()


def child_can_rebind() -> None:
    with Client.from_env() as client, client.keep(URI) as kept:
        engine = create_engine("postgresql+psycopg://")
        use_credential(engine, kept)
        check_fork(engine, lambda: use_credential(engine, client, URI))
        engine.dispose()


async def lifespan(engine: AsyncEngine) -> None:
    async with AsyncClient.from_env() as client, await client.keep(URI) as kept:
        use_credential(engine, kept)
        async with engine.connect() as connection:
            assert await connection.scalar(SESSION) == kept.current().value.expose()["username"]
        await engine.dispose()


client_and_uri_follow_a_fork()
child_can_rebind()
shared_engine = create_async_engine("postgresql+asyncpg://")
for _ in range(2):
    asyncio.run(lifespan(shared_engine))
