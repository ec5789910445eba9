"""The guide's recipe for Alembic."""

import os

from alembic import context  # type: ignore[import-not-found]
from sqlalchemy import create_engine, text

from baokit import Client
from baokit.sqlalchemy import use_credential

with Client.from_env() as client:
    engine = create_engine("postgresql+psycopg://")
    use_credential(engine, client, os.environ["POOL_URI"])
    with engine.connect() as connection:
        connection.execute(text("SET ROLE app"))
        connection.commit()  # Otherwise Alembic joins this transaction, and never commits it.
        context.configure(connection=connection)
        with context.begin_transaction():
            context.run_migrations()
    engine.dispose()
