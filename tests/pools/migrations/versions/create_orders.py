"""Creates the table that the harness looks for."""

from alembic import op  # type: ignore[import-not-found]

revision = "1"
down_revision = None


def upgrade() -> None:
    op.execute("CREATE TABLE alembic_orders (id integer)")
