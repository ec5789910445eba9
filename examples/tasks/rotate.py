"""Replaces one key of a secret with check-and-set."""

from baokit import Client

with Client.from_env(allowed_mounts=["secret"]) as client:
    client.write("openbao+kv2://secret/app/db", {"user": "app", "password": "old"})
    change = client.rotate("openbao+kv2://secret/app/db#password", "new")
    print(change.old_version, change.new_version)  # prints 1 2
    print(client.read("openbao+kv2://secret/app/db#user").expose_str())  # prints app
