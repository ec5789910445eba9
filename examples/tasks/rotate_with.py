"""Generates a value, and resumes the rotation by its operation ID."""

from baokit import Client

URI = "openbao+kv2://secret/app/cache#password"

with Client.from_env(allowed_mounts=["secret"]) as client:
    client.write(URI, "old")
    rotation = client.rotation()
    operation_id = rotation.operation_id  # store this first
    print(client.rotate_with(URI, rotation).new_version)  # prints 2

    resumed = client.rotation(operation_id=operation_id)
    print(client.rotate_with(URI, resumed).new_version)  # prints 2
    print(len(client.read(URI).expose_str()))  # prints 32
