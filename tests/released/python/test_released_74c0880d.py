"""Programs written against commit 74c0880d, for `destroy_secret`, new settings and the hvac adapter; never edited afterwards."""

import asyncio
import importlib
import os
from pathlib import Path

from baokit import AsyncClient, Client
from baokit.hvac import Adapter

PATH = "74c0880d/python"
SECRET = f"openbao+kv2://secret/{PATH}"


def root(server: str) -> dict[str, str]:
    return {"OPENBAO_URL": os.environ[f"RELEASED_{server}_URL"], "OPENBAO_TOKEN": "root"}


def test_destroy_secret_with_gateway_headers() -> None:
    async def destroy() -> None:
        async with AsyncClient.from_env(root("DEV") | {"OPENBAO_HEADERS": '{"X-Gateway": "key"}'}) as client:
            await client.kv2("secret").destroy_secret(f"{PATH}/destroyed")

    with Client.from_env(root("DEV"), allowed_mounts=["secret"], headers={"X-Gateway": "key"}) as client:
        client.write(f"{SECRET}/destroyed", {"user": "first"})
        client.kv2("secret").destroy_secret(path=f"{PATH}/destroyed", timeout=60)
        assert client.write(f"{SECRET}/destroyed", {"user": "second"}).new_version == 1
        asyncio.run(destroy())
        assert client.write(f"{SECRET}/destroyed", {"user": "third"}).new_version == 1


def test_wrapped_secret_id_from_the_environment(tmp_path: Path) -> None:
    role = "auth/approle-74c0880d/role/app"
    with Client.from_env(root("REAL")) as operator:
        operator.request("POST", "sys/auth/approle-74c0880d", {"type": "approle"})
        operator.request("POST", role, {"token_policies": ["app"]})
        operator.request("POST", f"{role}/role-id", {"role_id": "app"})
        wrap = {"X-Vault-Wrap-TTL": "600"}
        first, second = (operator.send("POST", f"{role}/secret-id", headers=wrap).expose()["wrap_info"] for _ in range(2))
    (tmp_path / "wrapped").write_text(second["token"])
    env = {"OPENBAO_URL": os.environ["RELEASED_REAL_URL"], "OPENBAO_ROLE_ID": "app"}
    for source in ({"OPENBAO_WRAPPED_SECRET_ID": first["token"]}, {"OPENBAO_WRAPPED_SECRET_ID_FILE": f"{tmp_path}/wrapped"}):
        with Client.from_env(env | source, auth_mount="approle-74c0880d") as client:
            assert "app" in client.lookup_self().policies


def test_hvac_adapter_uses_the_login_of_a_client() -> None:
    # hvac has no type annotations.
    hvac = importlib.import_module("hvac")
    with Client(url=os.environ["RELEASED_REAL_URL"], username="app", password="password") as client:
        token = hvac.Client(adapter=Adapter, client=client).auth.token.lookup_self()
        assert token["data"]["accessor"] == client.lookup_self().accessor
