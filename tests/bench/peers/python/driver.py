"""Runs jobs with the blocking clients, or with those for asyncio. processes.py describes the protocol."""

import asyncio
import sys
import time
from collections.abc import Callable
from functools import cache
from typing import Any

from peers.python.clients import ASYNC, BLOCKING

IS_ASYNC = sys.argv[1] == "asyncio"


@cache
def connect(client: str, operation: str, _lanes: int) -> Callable[..., Any]:
    return (ASYNC if IS_ASYNC else BLOCKING)[client]()[operation]


def checked(path: str, token: str) -> int:
    """Returns the token's length. The stub starts each token with its secret's path."""
    if not token.startswith(path):
        raise ValueError(f"wrong value for {path}")
    return len(token)


def run_blocking(client: str, operation: str, paths: list[str], repeats: int) -> int:
    """Runs the lanes one after the other, as a script without threads would."""
    call = connect(client, operation, len(paths))
    if operation == "many":
        return sum(sum(map(checked, paths, call(paths), strict=True)) for _ in range(repeats))
    if operation == "write":
        return sum(call(path) for path in paths * repeats)
    if operation == "list":
        return sum(len(call(path)) for path in paths * repeats)
    return sum(checked(path, call(path)) for path in paths * repeats)


async def run_async(client: str, operation: str, paths: list[str], repeats: int) -> int:
    call = connect(client, operation, len(paths))

    async def lane(path: str) -> int:
        if operation == "write":
            return sum([await call(path) for _ in range(repeats)])
        if operation == "list":
            return sum([len(await call(path)) for _ in range(repeats)])
        return sum([checked(path, await call(path)) for _ in range(repeats)])

    return sum(await asyncio.gather(*map(lane, paths)))


loop = asyncio.new_event_loop()
for line in sys.stdin:
    client, operation, size, lanes, repeats = line.split("\t")
    job = client, operation, [f"{size}/{lane}" for lane in range(int(lanes))], int(repeats)
    began = time.perf_counter()
    total = loop.run_until_complete(run_async(*job)) if IS_ASYNC else run_blocking(*job)
    print(time.perf_counter() - began, total, flush=True)
