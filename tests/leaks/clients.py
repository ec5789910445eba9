"""Creates, uses and closes clients, and prints the process's resources for tests/lib/part_leaks.py."""

import asyncio
import gc
import json
import os
import sys
import time
from pathlib import Path

from baokit import AsyncClient, Client

URL, TOKEN = os.environ["OPENBAO_URL"], os.environ["OPENBAO_TOKEN"]
URI = "openbao+kv2://secret/leaks#token"


class Application:
    """Owns a client whose callbacks refer back to it."""

    client: Client | AsyncClient

    def token(self) -> str:
        return TOKEN

    def on_end(self, span: object, outcome: object) -> None:
        pass

    def use_blocking(self) -> None:
        with Client(url=URL, token=self.token, allowed_mounts=["secret"]) as client:
            self.client = client
            client.observe(self)
            client.read(URI)
            with client.keep(URI) as kept:
                kept.current()

    async def use_async(self) -> None:
        async with AsyncClient(url=URL, token=self.token, allowed_mounts=["secret"]) as client:
            self.client = client
            client.observe(self)
            await client.read(URI)
            async with await client.keep(URI) as kept:
                kept.current()


def print_resources() -> None:
    # Let connections and threads finish closing.
    time.sleep(1)
    gc.collect()
    pages = int(Path("/proc/self/statm").read_text().split()[1])
    threads, descriptors = (len(list(Path("/proc/self", name).iterdir())) for name in ("task", "fd"))
    print(json.dumps({"resident": pages * os.sysconf("SC_PAGE_SIZE") // 1024, "threads": threads, "descriptors": descriptors}))


def main() -> None:
    with Client(url=URL, token=TOKEN, allowed_mounts=["secret"]) as client:
        client.write(URI, "value")
    for count in sys.argv[1:]:
        for _ in range(int(count) // 2):
            Application().use_blocking()
            asyncio.run(Application().use_async())
        print_resources()


if __name__ == "__main__":
    main()
