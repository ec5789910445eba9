"""Assigning or copying `VaultService.strategies` never makes one tenant read another's secret. See also tests/tenants."""

from __future__ import annotations

import asyncio
import copy
from collections.abc import Callable
from dataclasses import dataclass
from unittest import mock

import pytest

from baokit import BaokitError
from baokit.crudservice import VaultService
from baokit.testing import DevServer

ROW = "db:credentials:3f2504e0-4f89-11d3-9a0c-0305e82c3301"


@dataclass
class Table:
    tenant: str

    async def get_credentials(self, ref: str) -> dict[str, str]:
        return {"tenant": self.tenant}


@pytest.mark.parametrize("given", [None, {"db": Table("host")}])
@pytest.mark.parametrize("value", [lambda: {"openbao": Table("acme")}, lambda: None, lambda: VaultService().strategies])
def test_assignment_is_refused(given: dict[str, Table] | None, value: Callable[[], object]) -> None:
    service = VaultService(strategies=given)
    with pytest.raises(BaokitError, match=r"INVALID_SETTING.*pass strategies="):
        service.strategies = value()
    assert service.strategies == (given or {})


def test_own_view_can_be_assigned_and_reaches_no_copy() -> None:
    service = VaultService()
    view = service.strategies
    view["db"] = Table("host")
    service.strategies = view
    copy.copy(service).strategies["db"] = Table("acme")
    assert service.strategies == {"db": Table("host")}


def test_other_attributes_and_subclasses_can_be_assigned() -> None:
    assigned = []

    class Mixin:
        def __setattr__(self, name: str, value: object) -> None:
            assigned.append(name)
            super().__setattr__(name, value)

    class Own(VaultService, Mixin):
        pass

    plain, own = VaultService(), Own()
    plain.label = own.strategies = "mine"
    assert (plain.label, own.strategies, assigned[-1]) == ("mine", "mine", "strategies")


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
