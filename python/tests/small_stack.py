"""Checks the documented minimum stack in a source install, which is only lightly optimised. The suite `install` runs it.

pytest doesn't, because its debug build needs a larger stack. An overflow kills the process.
"""

import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from baokit import BaokitError, Client
from baokit.testing import DevServer

URI = "openbao+kv2://secret/app#key"
# The secret itself is the 100th level.
DEEPEST = 99


def check(client: Client) -> None:
    items: Any = "text"
    mapping: Any = "text"
    for _ in range(DEEPEST):
        items, mapping = [items], {"key": mapping}
    for value in (items, mapping):
        client.write(URI, value)
        assert client.read(URI).expose() == value

    cycle: list[Any] = []
    cycle.append(cycle)
    codes = []
    for value in ([items], cycle):
        try:
            client.write(URI, value)
        except (BaokitError, ValueError) as error:
            codes.append(getattr(error, "code", None))
    assert codes == ["INVALID_VALUE"] * 2


with DevServer() as server, Client.from_env(server.env, allowed_mounts=["secret"]) as shared:
    threading.stack_size(128 * 1024)
    with ThreadPoolExecutor() as pool:
        pool.submit(check, shared).result()
