"""An application that opens a connection while gunicorn preloads it."""

from django.apps import AppConfig
from django.db import connection


class EarlyQuery(AppConfig):
    name = "early_query"

    def ready(self) -> None:
        connection.ensure_connection()
