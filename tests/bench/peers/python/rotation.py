"""Rotates one key of a secret with baokit or hvac. Each input line is a number of rotations, and the reply their seconds."""

import sys
import time
from itertools import count

import hvac

from baokit import Client

name, path = sys.argv[1:]
values = (f"value-{number}" for number in count())
ours, theirs = Client.from_env(), hvac.Client().secrets.kv.v2


def with_baokit() -> None:
    ours.rotate(f"openbao+kv2://secret/{path}#token", next(values))


def with_hvac() -> None:
    theirs.patch(path, {"token": next(values)})


rotate = {"baokit": with_baokit, "hvac": with_hvac}[name]
for line in sys.stdin:
    began = time.perf_counter()
    for _ in range(int(line)):
        rotate()
    print(time.perf_counter() - began)
