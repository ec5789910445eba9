"""Assigning or copying `VaultService.strategies` never makes one tenant read another's secret. See also tests/tenants."""

import asyncio
import copy
from collections.abc import Callable
from dataclasses import dataclass
from unittest import mock

import pytest

from baokit.crudservice import VaultService
from baokit.testing import DevServer

ROW = "db:credentials:3f2504e0-4f89-11d3-9a0c-0305e82c3301"


@dataclass
class Table:
    tenant: str

    async def get_credentials(self, ref: str) -> dict[str, str]:
        return {"tenant": self.tenant}


@pytest.mark.parametrize("given", [None, {"db": Table("host")}])
@pytest.mark.parametrize("value", [{"openbao": Table("acme")}, None, VaultService(strategies={"db": Table("acme")}).strategies])
def test_assignment_replaces_all_strategies(given: dict[str, Table] | None, value: dict[str, Table] | None) -> None:
    service = VaultService(strategies=given)
    service.strategies["azure"] = Table("host")
    service.strategies = value
    assert service.strategies == (value or {})


def test_patched_attribute_is_restored() -> None:
    service = VaultService(strategies={"db": Table("host")})
    service.strategies["azure"] = Table("host")
    with mock.patch.object(service, "strategies", {}):
        assert not service.strategies
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(service, "strategies", {})
        assert not service.strategies
    assert list(service.strategies) == ["db", "azure"]


def test_own_view_can_be_assigned_and_reaches_no_copy() -> None:
    service = VaultService()
    view = service.strategies
    view["db"] = Table("host")
    service.strategies = view
    copy.copy(service).strategies["db"] = Table("acme")
    assert service.strategies == {"db": Table("host")}


def test_unrelated_attribute_of_a_subclass_is_refused() -> None:
    class Own(VaultService):
        strategies = ("fast", "safe")

    with pytest.raises(TypeError, match="rename it"):
        asyncio.run(Own().get_credentials(ROW))
    with pytest.raises(TypeError, match="rename it"):
        Own().strategies = "mine"
    assert VaultService.__setattr__ is object.__setattr__


@pytest.mark.parametrize("attribute", [{"client": object()}, {"env": "production"}], ids=["client", "env"])
def test_unrelated_client_or_env_says_to_rename_it(attribute: dict[str, object]) -> None:
    with pytest.raises(TypeError, match="rename it"):
        asyncio.run(type("Own", (VaultService,), attribute)().get_credentials("openbao+kv2://secret/app"))


@pytest.mark.parametrize("clone", [copy.copy, lambda it: it.copy()])
def test_copy_is_an_independent_dict(clone: Callable[[object], dict[str, Table]], baokit_server: DevServer) -> None:
    env = baokit_server.env | {"TENANT_ALLOWED_MOUNTS": "db:credentials"}
    base, services = VaultService(strategies={"db": Table("host")}, env=env), []
    for tenant in ("acme", "globex"):
        own = clone(base.strategies)
        own["db"] = Table(tenant)
        services.append(VaultService(strategies=own, env=env))
    assert [asyncio.run(it.get_credentials(ROW))["tenant"] for it in (base, *services)] == ["host", "acme", "globex"]
    assert type(own) is dict


def test_patch_dict_restores_the_strategies() -> None:
    service = VaultService(strategies={"openbao": Table("host")})
    with mock.patch.dict(service.strategies, {"db": Table("acme")}, clear=True):
        assert list(service.strategies) == ["db"]
    assert service.strategies == {"openbao": Table("host")}
