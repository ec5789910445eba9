"""Prints all secrets below the folder that the argument names. Eight threads list each level, and then read."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

import hvac

kv = hvac.Client().secrets.kv.v2


def children(folder: str) -> list[str]:
    return [folder + name for name in kv.list_secrets(folder)["data"]["keys"]]


def read(path: str) -> object:
    return kv.read_secret_version(path, raise_on_deleted_version=True)["data"]["data"]


folders = [sys.argv[1]]
secrets: list[str] = []
with ThreadPoolExecutor(8) as threads:
    while folders:
        paths = [path for listed in threads.map(children, folders) for path in listed]
        folders = [path for path in paths if path.endswith("/")]
        secrets += [path for path in paths if not path.endswith("/")]
    print(json.dumps(dict(zip(secrets, threads.map(read, secrets), strict=True))))
