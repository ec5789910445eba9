"""A PostgreSQL backend for Django that logs in with a credential that stays valid.

    DATABASES = {
        "default": {
            "ENGINE": "baokit.django",
            "NAME": "app",
            "CREDENTIAL": "openbao+database://database/app",
            "OWNER_ROLE": "app",
        }
    }

`migrate`, `dbshell` and statements that create objects run as `OWNER_ROLE`.

`CLIENT` may be a function that returns the `Client` to use instead of `Client.from_env()`, such as
`lambda: instrument(Client.from_env())` for OpenTelemetry. Each process calls it once.
"""

from ._process import close

__all__ = ["close"]
