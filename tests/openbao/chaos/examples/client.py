"""The Python equivalent of client.rs."""

import sys

from baokit import Client

with Client.from_env() as client:
    for line in sys.stdin:
        match line.split():
            case ["read", uri]:
                secret = client.read(uri)
                print(secret.version, secret.expose_str(), flush=True)
            case ["write", uri, value]:
                print(client.write(uri, value).new_version, value, flush=True)
            case ["rotate", uri, value]:
                print(client.rotate(uri, value).new_version, value, flush=True)
            case _:
                sys.exit(f"expected read, write or rotate, got {line}")
