"""Runs concurrent reads and writes with the client that the argument names. failover.py describes the protocol."""

import os
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import hvac
import requests
from urllib3.util import Retry

import baokit

Operations = tuple[Callable[[str], object], Callable[[str, str], object]]


def with_baokit() -> Operations:
    client = baokit.Client.from_env()
    return (
        lambda path: client.read(f"openbao+kv2://secret/{path}#token").expose(),
        lambda path, token: client.write(f"openbao+kv2://secret/{path}", {"token": token}).new_version,
    )


def with_hvac(session: object = None) -> Operations:
    kv2 = hvac.Client(session=session).secrets.kv.v2
    return (
        lambda path: kv2.read_secret_version(path, raise_on_deleted_version=True)["data"]["data"]["token"],
        lambda path, token: kv2.create_or_update_secret(path, {"token": token})["data"]["version"],
    )


def with_retrying_hvac() -> Operations:
    """Uses the values of "Retrying Failed Requests" in hvac's manual, which don't retry a POST."""
    session = requests.Session()
    session.verify = os.environ["VAULT_CACERT"]
    retry = Retry(total=3, backoff_factor=0.1, status_forcelist=[412, 500, 502, 503], raise_on_status=False)
    session.mount("https://", requests.adapters.HTTPAdapter(max_retries=retry))
    return with_hvac(session)


def run(number: str, path: str, token: str | None = None) -> None:
    try:
        reply = f"ok\t{read(path) if token is None else write(path, token)}"
    except Exception as error:
        reply = f"failed\t{error!r}"
    # One system call, so that the threads' lines don't mix.
    os.write(sys.stdout.fileno(), f"{number}\t{reply[:500]}\n".encode())


CLIENTS: dict[str, Callable[[], Operations]] = {"baokit": with_baokit, "hvac": with_hvac, "hvac with Retry": with_retrying_hvac}
read, write = CLIENTS[sys.argv[1]]()
with ThreadPoolExecutor(max_workers=500) as threads:
    for line in sys.stdin:
        threads.submit(run, *line.rstrip("\n").split("\t"))
