"""Settings with one client for the references and the database."""

import os
from functools import cache

from baokit import Client, resolve_references

INSTALLED_APPS = ["mysite"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
SECRET_KEY = "openbao+kv2://secret/django#secret_key"
DATABASES: dict[str, dict[str, object]] = {
    "default": {"ENGINE": "baokit.django", "NAME": os.environ["PGDATABASE"], "CREDENTIAL": os.environ["POOL_URI"]}
}


@cache
def openbao() -> Client:
    return Client.from_env()


DATABASES["default"]["CLIENT"] = openbao
resolve_references(globals(), client=openbao)
