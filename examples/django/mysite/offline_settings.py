"""Settings for builds and tests, which need neither OpenBao nor PostgreSQL."""

import os

os.environ.update(SECRET_KEY="only for builds and tests", PGDATABASE="unused")

from .settings import *  # noqa: F403

DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
