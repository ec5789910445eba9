"""Encrypts a field with a transit key, and moves the ciphertext to the newest key version."""

from baokit import Client

with Client.from_env(allowed_mounts=["openbao+transit:transit"]) as client:
    # Encrypt and decrypt.
    uri = "openbao+transit://transit/customers"
    key = client.transit(uri, associated_data=b"customer-42")
    ciphertext = key.encrypt(b"ada@example.com")  # store this string
    print(key.decrypt(ciphertext).expose().decode())  # prints ada@example.com

    # Rotate the key, and encrypt again.
    client.request("POST", "transit/keys/customers/rotate")
    updated = key.encrypt(key.decrypt(ciphertext).expose())
    print(key.decrypt(updated).expose().decode())  # prints ada@example.com
