"""A program written against commit ba594289, for `VaultService.strategies`; never edited afterwards."""

import asyncio
import os
from typing import Any

from baokit.crudservice import VaultService


class Database:
    async def get_credentials(self, ref: str) -> dict[str, Any]:
        return {"password": "database"}


def test_strategy_is_added_to_one_object() -> None:
    mounts = "secret,db:credentials"
    env = {"OPENBAO_URL": os.environ["RELEASED_DEV_URL"], "OPENBAO_TOKEN": "root", "TENANT_ALLOWED_MOUNTS": mounts}
    service, other = VaultService(env=env), VaultService(env=env)
    service.strategies["db"] = Database()
    assert (list(service.strategies), list(other.strategies)) == (["db"], [])
    uri = "db:credentials:af2504e0-4f89-11d3-9a0c-0305e82c3301"
    assert asyncio.run(service.get_credentials(uri)) == {"password": "database"}
    del service.strategies["db"]
    assert "db" not in service.strategies
