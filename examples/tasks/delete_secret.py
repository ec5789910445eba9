"""Deletes and restores a secret, removes a key, and destroys versions."""

from baokit import BaokitError, Client

with Client.from_env(allowed_mounts=["secret"]) as client:
    # Delete the newest version.
    uri = "openbao+kv2://secret/app/api"
    client.write(uri, {"user": "app", "token": "one"})
    client.delete(uri)
    try:
        client.read(uri)
    except BaokitError as error:
        print(error.code)  # prints SECRET_DELETED

    # Restore it.
    newest = client.versions(uri).current_version
    client.undelete(uri, [newest])
    print(client.read(f"{uri}#token").expose_str())  # prints one

    # Remove one key.
    client.patch(uri, {"token": None})
    print(client.read(uri).expose())  # prints {'user': 'app'}

    # Destroy one version.
    client.destroy(uri, [1])
    print([version.destroyed for version in client.versions(uri).versions])  # prints [True, False]

    # Destroy the whole secret.
    client.kv2("secret").destroy_secret("app/api")
    print(list(client.list("openbao+kv2://secret/app/")))  # prints []
