"""Programs written against commit 7891dbf9, for `cas`, `join_uri` and subclasses of VaultService; never edited afterwards."""

import asyncio
import os
from collections.abc import Mapping
from typing import Any

import pytest

from baokit import BaokitError, Client, join_uri
from baokit.crudservice import Strategy, VaultService

FOLDER = "openbao+kv2://secret/7891dbf9/python/"


class Azure:
    async def get_credentials(self, ref: str) -> dict[str, Any]:
        return {"user": "app", "password": "azure"}


class KeepsStrategies(VaultService):
    def __init__(self, strategies: Mapping[str, Strategy], env: Mapping[str, str]) -> None:
        super().__init__(strategies=strategies, env=env)
        self.strategies = strategies


class NamesStrategies(VaultService):
    strategies: tuple[str, ...] = ("openbao",)


def test_form_is_saved_only_over_its_own_version() -> None:
    uri = join_uri(FOLDER, "wifi office")
    with Client(url=os.environ["RELEASED_DEV_URL"], token="root", allowed_mounts=["secret"]) as client:
        client.write(uri, {"C#": "first"}, cas=0)
        assert client.patch(uri, {"C#": "second"}, cas=client.read(uri).version).new_version == 2
        with pytest.raises(BaokitError, match="CAS_CONFLICT"):
            client.patch(uri, {"C#": "third"}, cas=1)
        assert client.read(join_uri(FOLDER, "wifi office", "C#")).expose() == "second"


def test_subclasses_have_their_own_attribute_strategies() -> None:
    env = {"OPENBAO_URL": os.environ["RELEASED_DEV_URL"], "OPENBAO_TOKEN": "root", "TENANT_ALLOWED_MOUNTS": "azure:vault"}
    strategies = {"azure": Azure()}
    service = KeepsStrategies(strategies, env)
    assert service.strategies is strategies
    assert asyncio.run(service.get_credentials("azure://vault/db#password")) == "azure"
    assert NamesStrategies(env=env).strategies == ("openbao",)
