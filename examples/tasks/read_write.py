"""Writes a secret, reads and changes its keys, and handles a missing secret."""

from baokit import BaokitError, Client

with Client.from_env(allowed_mounts=["secret"]) as client:
    # Write all keys.
    uri = "openbao+kv2://secret/app/db"
    client.write(uri, {"user": "app", "password": "one"})

    # Read one key, then all.
    print(client.read(f"{uri}#password").expose_str())  # prints one
    print(client.read(uri).expose()["user"])  # prints app

    # Change some keys.
    client.write(f"{uri}#password", "two")
    client.patch(uri, {"password": "three", "host": "db.example.com"})
    print(client.read(f"{uri}#user").expose_str())  # prints app

    # Handle a missing secret.
    try:
        client.read("openbao+kv2://secret/app/missing")
    except BaokitError as error:
        if error.code != "SECRET_NOT_FOUND":
            raise
        print("no such secret")  # prints no such secret
