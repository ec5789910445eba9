"""The driver of tests/pools for Django's pool."""

import os
import sys

import django
from django.conf import settings
from django.db import OperationalError, connections

DATABASE = {
    "ENGINE": "baokit.django",
    "NAME": os.environ["PGDATABASE"],
    "CREDENTIAL": os.environ["POOL_URI"],
    "OPTIONS": {"pool": {"min_size": 2, "max_size": 4, "timeout": int(os.environ["POOL_TIMEOUT"])}},
}

settings.configure(DATABASES={"default": DATABASE})
django.setup()
wrappers = [connections.create_connection("default") for _ in range(2)]
for line in sys.stdin:
    try:
        users = []
        cursors = [wrapper.cursor() for wrapper in wrappers]
        if line.strip() == "insert":
            cursors[0].execute("INSERT INTO items VALUES (2)")
        for cursor in cursors:
            cursor.execute("SELECT session_user::text FROM items")
            users += cursor.fetchone()
        if line.strip() == "reconnect":
            wrappers[0].pool.drain()
        result = ["ok", *users]
    except Exception as error:
        result = ["error", "pool" if isinstance(error, OperationalError) else "", *str(error).split()]
    for wrapper in wrappers:
        wrapper.close_if_unusable_or_obsolete()
    print(*result, flush=True)
