"""What the clients are asked to do."""

from typing import NamedTuple


class Workload(NamedTuple):
    """`lanes` concurrent loops, each of which repeats `operation` on its own secret or folder."""

    name: str
    title: str
    operation: str
    lanes: int = 1
    # The bytes in the secret's token, or the names in the folder.
    size: int = 32
    # Whether the peers run it too.
    is_compared: bool = True


ONE = Workload("one", "one read at a time", "read")
FLIGHT = Workload("64", "64 reads in flight", "read", lanes=64)
QUEUED = Workload("queued", "1,000 reads, default `max_concurrent`", "queued", lanes=1000, is_compared=False)
WRITE = Workload("write", "one write at a time", "write")
CACHED = Workload("cached", "cached read", "cached", is_compared=False)
MANY = Workload("many", "`read_many` of 30", "many", lanes=30)
MEDIUM = Workload("100k", "100 KiB secret", "read", size=2**20 // 10, is_compared=False)
LARGE = Workload("1m", "1 MiB secret", "read", size=2**20)
SHORT_LIST = Workload("list-1000", "list of 1,000", "list", size=1000, is_compared=False)
LIST = Workload("list", "list of 10,000", "list", size=10_000)
START = Workload("start", "start to first secret", "start")
CLIENT = [ONE, FLIGHT, QUEUED, WRITE, CACHED, MANY, MEDIUM, LARGE, SHORT_LIST, LIST, START]

KNOWN_ONE = Workload("known-one", "known token, one at a time", "known token")
KNOWN = Workload("known", "known token, 64 in flight", "known token", lanes=64)
NEW = Workload("new", "new token, 64 in flight", "new token", lanes=64)
API = [KNOWN_ONE, KNOWN, NEW]
