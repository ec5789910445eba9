"""`python -m baokit`: run a quickstart, see how a URI and the settings are parsed, or diagnose a cluster."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from . import BaokitError, Client, SecretUri
from ._baokit import _doctor
from .testing import DevServer

SECRET = "openbao+kv2://secret/baokit/quickstart"


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m baokit", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    text = f"writes, reads and rotates {SECRET} on the server at OPENBAO_URL, or on an in-memory server"
    commands.add_parser("quickstart", help=text, description=text)
    text = "shows how a URI and the environment's settings are parsed, without sending requests or printing credentials"
    commands.add_parser("resolve", help=text, description=text).add_argument("uri")
    text = "checks for common production problems. Reads the address, CA and credential from OPENBAO_URL and related variables"
    status = "Exit status: 0 if there are at most notes, 1 for errors or warnings, 2 if a check couldn't run."
    examine = commands.add_parser("doctor", help=text, description=text, epilog=status)
    examine.add_argument("--url", help="comma-separated node URLs; overrides OPENBAO_URL")
    examine.add_argument("--env-file", metavar="FILE", help="also check the settings of CRUDService or the Secrets API")
    examine.add_argument("--snapshots", metavar="FOLDER", help="also check the age of the newest *.snap file")
    examine.add_argument("--json", action="store_true", help="print one JSON object")
    given = parser.parse_args(arguments)
    if given.command == "doctor":
        return doctor(given.url, given.env_file, given.snapshots, given.json)
    try:
        quickstart() if given.command == "quickstart" else resolve(given.uri)
    except BaokitError as error:
        print(error, file=sys.stderr)
        return 1
    return 0


def quickstart() -> None:
    with _environment() as env, Client.from_env(env, allowed_mounts=["secret"], timeout=5) as client:
        _show("connect", ", ".join(client.settings["nodes"]))
        _show("write", f"{SECRET} is now version {client.write(SECRET, {'user': 'app', 'token': 'first-value'}).new_version}")
        _show("read", repr(client.read(SECRET)))
        done = client.rotate(f"{SECRET}#token", "second-value")
        _show("rotate", f"{SECRET}#token: version {done.old_version} -> {done.new_version}")
        _show("expose", f"the token is now {client.read(f'{SECRET}#token').expose_str()}")
        old = client.read(f"{SECRET}#token?version={done.old_version}").expose_str()
        _show("old", f"version {done.old_version} still holds {old}")


def resolve(text: str) -> None:
    settings = Client.describe_settings()
    uri = SecretUri.parse(text, accept_legacy=settings["accept_legacy"], mounts=settings["allowed_mounts"])
    _show("URI", uri)
    _show("provider", uri.provider)
    _show("mount", uri.mount)
    _show("path", uri.path)
    _show("key", uri.fragment or "all keys")
    _show("version", uri.version or "the newest")
    _show("policies", f"name {uri.mount}/data/{uri.path}")
    print()
    for name, value in settings.items():
        _show(name, ", ".join(map(str, value)) if isinstance(value, list) else value)
    print()
    with Client.from_env() as client:
        client.admit_prefix(uri.partition("#")[0].partition("?")[0])
    print("The tenant may use this mount.")


def doctor(url: str | None, env_file: str | None, snapshots: str | None, json: bool) -> int:
    env = {**os.environ, "OPENBAO_URL": url} if url else os.environ
    try:
        try:
            client = Client.from_env(env)
        except BaokitError as error:
            if not (env_file or snapshots) or (error.code, error.subject) != ("MISSING_SETTING", "OPENBAO_URL"):
                raise
            client = None
        text, document, status = _doctor(client, env_file, snapshots)
    except (BaokitError, OSError) as error:
        print(error, file=sys.stderr)
        return 2
    print(document if json else text)
    return status


@contextmanager
def _environment() -> Iterator[Mapping[str, str]]:
    """Yields os.environ if it configures a server, or else the settings of a new in-memory server."""
    try:
        Client.describe_settings()
    except BaokitError as error:
        if (error.code, error.subject) != ("MISSING_SETTING", "OPENBAO_URL"):
            raise
        with DevServer() as server:
            yield server.env
    else:
        yield os.environ


def _show(name: str, value: object) -> None:
    print(f"{name:>20}  {value}")


if __name__ == "__main__":
    sys.exit(main())
