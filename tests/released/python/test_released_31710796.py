"""Programs written against commit 31710796, for scheduled rotation and several tenants; never edited afterwards."""

import asyncio
import os
from datetime import timedelta

import pytest

from baokit import AsyncClient, Client, RotationStatus, Secret, SecretValue
from baokit.crudservice import RotationController, SecretPolicyService, VaultOperationError, VaultService

FOLDER = "openbao+kv2://secret/31710796/python"


class AlternatingUsers:
    """Rotation steps that log their argument."""

    def __init__(self) -> None:
        self.passwords: dict[str, str] = {}
        self.log: list[str] = []

    def create(self, old: Secret | None, generated: SecretValue) -> dict[str, str]:
        user = "b" if old is not None and old.expose()["user"] == "a" else "a"
        return {"user": user, "password": generated.expose_str()}

    def apply(self, old: Secret | None, new: SecretValue) -> None:
        self.log.append(f"apply {new}")
        self.passwords[new.expose()["user"]] = new.expose()["password"]

    def test(self, new: SecretValue) -> None:
        self.log.append(f"test {new}")
        assert self.passwords[new.expose()["user"]] == new.expose()["password"]

    def undo(self, old: Secret | None, new: SecretValue) -> None:
        self.log.append(f"undo {new}")


def test_scheduled_rotation_runs_once() -> None:
    uri, steps = f"{FOLDER}/scheduled/db", AlternatingUsers()
    with Client(url=os.environ["RELEASED_DEV_URL"], token="root", allowed_mounts=["secret"]) as client:
        client.rotate_applied(uri, client.rotation(if_older_than=timedelta(days=30)), steps)
        done = client.rotate_applied(uri, client.rotation(if_older_than=86400), steps)
        assert done.old_version == done.new_version == 1
        assert [line.split()[0] for line in steps.log] == ["apply", "test"]

        done = client.rotate_applied(uri, client.rotation(), steps)
        assert client.read(uri).expose() == {"user": "b", "password": steps.passwords["b"]}
        status: RotationStatus = client.rotation_status(f"{FOLDER}/scheduled/")[0]
    assert (status.state, status.is_whole, status.key, status.advice) == ("ok", True, None, None)
    assert status.operation_id == done.operation_id and status.age is not None


def test_classes_take_a_tenants_variables() -> None:
    url, uri = os.environ["RELEASED_DEV_URL"], f"{FOLDER}/tenant#token"
    acme = {"OPENBAO_URL": url, "OPENBAO_TOKEN": "root", "TENANT_ID": "acme", "TENANT_ALLOWED_MOUNTS": "secret"}
    globex = acme | {"TENANT_ID": "globex", "TENANT_ALLOWED_MOUNTS": "globex"}

    async def main() -> None:
        await RotationController(env=acme).rotate_kvv2(uri, "first")
        assert (await SecretPolicyService(env=acme).authorize_use(uri))["permit"]
        async with AsyncClient.from_env(acme) as client:
            assert await VaultService(client=client, env=acme).get_credentials(uri) == "first"
        with pytest.raises(VaultOperationError, match="TENANT_MOUNT_MISMATCH"):
            await VaultService(env=globex).get_credentials(uri)

    asyncio.run(main())
