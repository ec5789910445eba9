"""The only file that mentions baokit. libpq's PGHOST and PGPORT locate the database."""

import os

from baokit import resolve_references

ALLOWED_HOSTS = ["localhost", "127.0.0.1"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
INSTALLED_APPS = ["django.contrib.staticfiles", "mysite"]
ROOT_URLCONF = "mysite.urls"
STATIC_ROOT = "static"
STATIC_URL = "static/"

SECRET_KEY = os.environ.get("SECRET_KEY", "openbao+kv2://secret/django#secret_key")
DATABASES = {
    "default": {
        "ENGINE": "baokit.django",
        "NAME": os.environ["PGDATABASE"],
        "CREDENTIAL": "openbao+database://database/app",
        "OWNER_ROLE": "app",
        "OPTIONS": {"pool": True},
    }
}
resolve_references(globals())
