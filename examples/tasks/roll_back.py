"""Lists a secret's versions, reads an old one, and rolls back to it."""

from baokit import Client

with Client.from_env(allowed_mounts=["secret"]) as client:
    # Write two versions, and list them.
    uri = "openbao+kv2://secret/app/api"
    client.write(uri, {"token": "one"})
    client.write(uri, {"token": "two"})
    history = client.versions(uri)
    for version in history.versions:
        print(version.version, version.created_time)
    print(history.current_version)  # prints 2

    # Read an old version.
    print(client.read(f"{uri}#token?version=1").expose_str())  # prints one

    # Roll back.
    old = client.read(f"{uri}?version=1")
    print(client.write(uri, old.expose()).new_version)  # prints 3
    print(client.read(f"{uri}#token").expose_str())  # prints one

    # Keep more versions.
    client.kv2("secret").patch_metadata("app/api", max_versions=50)
    print(client.metadata(uri).max_versions)  # prints 50
