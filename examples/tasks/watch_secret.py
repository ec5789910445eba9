"""Keeps a secret up to date, and reacts to each change."""

from baokit import Client


def change_elsewhere(client: Client, seen: int) -> None:
    """Stands in for another process, which replaces the secret and then deletes it."""
    if seen == 1:
        client.write("openbao+kv2://secret/app/api#token", "two")
    else:
        client.delete("openbao+kv2://secret/app/api")


with Client.from_env(allowed_mounts=["secret"]) as client:
    client.write("openbao+kv2://secret/app/api#token", "one")

    # Keep the current value in memory.
    with client.keep("openbao+kv2://secret/app/api") as kept:
        print(kept.current().value.expose()["token"])  # prints one

    # React to each change.
    uri = "openbao+kv2://secret/app/api"
    for change in client.watch(uri, every=1):
        if change.is_deleted:
            break
        token = client.read(f"{uri}#token", min_version=change.version)
        print("reloading", token.expose_str())  # prints reloading one
        change_elsewhere(client, change.version)
