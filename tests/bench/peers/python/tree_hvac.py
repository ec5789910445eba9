"""Prints all secrets below a folder. Threads list each level, and then read.

Usage: tree_hvac.py FOLDER THREADS
"""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

import hvac
from requests.adapters import HTTPAdapter

THREADS = int(sys.argv[2])

client = hvac.Client()
# The default pool keeps 10 connections, so further threads would repeat their handshakes.
client.session.mount("https://", HTTPAdapter(pool_maxsize=THREADS))
kv = client.secrets.kv.v2


def children(folder: str) -> list[str]:
    return [folder + name for name in kv.list_secrets(folder)["data"]["keys"]]


def read(path: str) -> object:
    return kv.read_secret_version(path, raise_on_deleted_version=True)["data"]["data"]


folders = [sys.argv[1]]
secrets: list[str] = []
with ThreadPoolExecutor(THREADS) as threads:
    while folders:
        paths = [path for listed in threads.map(children, folders) for path in listed]
        folders = [path for path in paths if path.endswith("/")]
        secrets += [path for path in paths if not path.endswith("/")]
    print(json.dumps(dict(zip(secrets, threads.map(read, secrets), strict=True))))
