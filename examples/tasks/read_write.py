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
        if not error.is_not_found:
            raise
        print("no such secret")  # prints no such secret

    # Use paths instead of URIs.
    kv = client.kv2("secret")
    kv.write("app/api", {"token": "s3cr3t"})
    print(kv.read("app/api").expose()["token"])  # prints s3cr3t
    response = client.request("GET", "secret/data/app/api").expose()
    print(response["data"]["data"]["token"])  # prints s3cr3t
