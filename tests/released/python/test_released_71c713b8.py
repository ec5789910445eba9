"""Programs written against commit 71c713b8, for the shared client, `close` and telemetry; never edited afterwards."""

import asyncio
import os

from baokit import AsyncClient, Client, Outcome, Span, Stats
from baokit.crudservice import OpenBaoVaultStrategy, VaultService, set_shared_client, shared_client

PATH = "71c713b8/python"
SECRET = f"openbao+kv2://secret/{PATH}"


def root(server: str) -> dict[str, str]:
    return {"OPENBAO_URL": os.environ[f"RELEASED_{server}_URL"], "OPENBAO_TOKEN": "root"}


class Urls:
    include_paths = True

    def __init__(self) -> None:
        self.seen: list[object] = []

    def on_start(self, span: Span) -> str | None:
        return None

    def on_end(self, span: Span, outcome: Outcome) -> None:
        self.seen.append(span.attributes.get("url.full"))


def test_stats_and_full_url() -> None:
    observer = Urls()
    with Client.from_env(root("DEV"), allowed_mounts=["secret"]) as client:
        client.write(f"{SECRET}/observed#user", "app")
        client.observe(observer)
        client.read(f"{SECRET}/observed#user")
        stats: Stats = client.stats()
    assert f"{os.environ['RELEASED_DEV_URL']}/v1/secret/data/{PATH}/observed" in observer.seen
    assert (stats.fallback_reads, stats.stale_cache_hits, len(stats)) == (0, 0, 6)


def test_shared_client() -> None:
    async def main() -> None:
        async with AsyncClient.from_env(root("DEV"), allowed_mounts=["secret"]) as client:
            await client.write(f"{SECRET}/shared#user", "app")
            set_shared_client(client)
            try:
                assert shared_client() is client
                assert await VaultService().get_credentials(f"{SECRET}/shared#user") == "app"
                assert await OpenBaoVaultStrategy().get_credentials(f"secret/{PATH}/shared") == {"user": "app"}
            finally:
                set_shared_client(None)

    asyncio.run(main())


def test_awaited_close_revokes_the_token() -> None:
    async def main() -> None:
        env = {"OPENBAO_URL": os.environ["RELEASED_REAL_URL"]}
        client = AsyncClient.from_env(env, username="app", password="password", revoke_on_close=True)
        accessor = (await client.lookup_self()).accessor
        assert accessor
        async with AsyncClient.from_env(root("REAL")) as operator:
            assert accessor in (await operator.request("LIST", "auth/token/accessors")).expose()["data"]["keys"]
            await client.close()
            assert accessor not in (await operator.request("LIST", "auth/token/accessors")).expose()["data"]["keys"]

    asyncio.run(main())
