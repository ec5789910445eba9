"""Lists, searches and moves secrets."""

from baokit import Client, join_uri

with Client.from_env(allowed_mounts=["secret"]) as client:
    client.write("openbao+kv2://secret/app/api#token", "one")
    client.write("openbao+kv2://secret/app/db/main#password", "two")

    # List one folder.
    print(list(client.list("openbao+kv2://secret/app/")))  # prints ['api', 'db/']

    # List its subfolders too.
    print(list(client.kv2("secret").scan("app/")))  # prints ['api', 'db/main']

    # Join a listed name to its folder: if appended, "db#2" would be the key "2" of "db".
    folder = "openbao+kv2://secret/odd/"
    client.write(join_uri(folder, "db#2"), {"user": "app"})
    for name in client.list(folder):
        if not name.endswith("/"):
            print(name, client.read(join_uri(folder, name)).version)  # prints db#2 1

    # Search by name.
    for uri in client.search("openbao+kv2://secret/", "main").uris:
        print(uri)  # prints openbao+kv2://secret/app/db/main

    # Copy one secret, and rename another.
    client.copy("openbao+kv2://secret/app/api", "openbao+kv2://secret/new/api")
    client.move("openbao+kv2://secret/app/db/main", "openbao+kv2://secret/new/db")
    print(list(client.list("openbao+kv2://secret/new/")))  # prints ['api', 'db']
