"""Six processes share one OAuth connection on a real cluster. Its leader is killed just after a token was spent."""

import asyncio
import multiprocessing
import time
from concurrent.futures import ProcessPoolExecutor

from oauth_provider import EXPIRED, Provider, exchange_at, serving
from oauth_refresh import access_token
from openbao_server import start_cluster
from rotation_setup import EXAMPLE, token_environment

from baokit import AsyncClient

URI = "openbao+kv2://secret/app/db"
PROCESSES = 6
REFRESHES = 12
# The leader is killed during these refreshes, and the cluster is repaired during the following ones.
KILLS = (3, 8)
LIMIT = 300


def use_tokens(env: dict[str, str], provider_url: str) -> int:
    """Gets the access token until the last one appears, and returns the number of calls. None may fail."""

    async def calls() -> int:
        client, count, deadline = AsyncClient.from_env(env), 1, time.monotonic() + LIMIT
        while int((await access_token(client, URI, exchange_at(provider_url))).removeprefix("access-")) < REFRESHES:
            assert time.monotonic() < deadline, "the token isn't refreshed"
            count += 1
            await asyncio.sleep(0.05)
        return count

    return asyncio.run(calls())


def main() -> None:
    provider = Provider(lifetime=3)
    processes = ProcessPoolExecutor(PROCESSES, multiprocessing.get_context("spawn"))
    with start_cluster() as openbao, serving(provider) as url, processes:
        faults = dict.fromkeys(KILLS, openbao.kill_leader) | {number + 1: openbao.repair for number in KILLS}
        provider.after_spending = lambda: faults.pop(provider.issued, lambda: None)()
        openbao.request("POST", "secret/data/app/db", data=EXPIRED)
        env = token_environment(openbao, (EXAMPLE / "policy.hcl").read_text())
        counts = list(processes.map(use_tokens, [env] * PROCESSES, [url] * PROCESSES))
    print(f"{sum(counts)} calls, {provider.issued} refreshes, {len(KILLS)} leaders killed, {provider.reuses} tokens reused")
    assert (faults, provider.reuses) == ({}, 0)
    print("oauth: ok")


if __name__ == "__main__":
    main()
