"""Benchmark driver for tests/lib/peers.py. Each input line is a number of reads to run with the named client.

The reads run sequentially, in threads, or in asyncio tasks.
"""

import asyncio
import os
import sys
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor

URI = "openbao+kv2://secret/bench"
THREADS, TASKS = 8, 32


def blocking(client: str) -> Callable[[int], object]:
    if client == "baokit":
        from baokit import Client

        ours = Client.from_env()
        return lambda count: [ours.read(URI).expose() for _ in range(count)]
    import hvac

    theirs = hvac.Client(url=os.environ["OPENBAO_URL"], token=os.environ["OPENBAO_TOKEN"])
    read = theirs.secrets.kv.v2.read_secret_version
    return lambda count: [read(path="bench", raise_on_deleted_version=True)["data"]["data"] for _ in range(count)]


def threads(client: str) -> Callable[[int], object]:
    read, pool = blocking(client), ThreadPoolExecutor(THREADS)
    return lambda count: list(pool.map(read, shares(count, THREADS)))


def tasks(client: str) -> Callable[[int], object]:
    loop = asyncio.new_event_loop()
    read = loop.run_until_complete(async_reader(client))

    async def some(count: int) -> None:
        for _ in range(count):
            await read()

    async def all_of(count: int) -> None:
        await asyncio.gather(*map(some, shares(count, TASKS)))

    return lambda count: loop.run_until_complete(all_of(count))


async def async_reader(client: str) -> Callable[[], Awaitable[object]]:
    if client == "baokit":
        from baokit import AsyncClient

        ours = AsyncClient.from_env()

        async def read() -> object:
            return (await ours.read(URI)).expose()

        return read
    import aiohttp

    theirs = aiohttp.ClientSession(headers={"X-Vault-Token": os.environ["OPENBAO_TOKEN"]})

    async def get() -> object:
        async with theirs.get(f"{os.environ['OPENBAO_URL']}/v1/secret/data/bench") as response:
            return (await response.json())["data"]["data"]

    return get


def shares(count: int, most: int) -> list[int]:
    """Splits `count` reads into at most `most` equal parts, dropping any remainder."""
    parts = min(count, most)
    return [count // parts] * parts


read = {"blocking": blocking, "threads": threads, "tasks": tasks}[sys.argv[1]](sys.argv[2])
read(1)
print("ready", flush=True)
for line in sys.stdin:
    read(int(line))
    print("done", flush=True)
