"""Programs written against commit 9a56cf04, for `keep`, transit and `read_many`; never edited afterwards."""

import asyncio
import os
from datetime import timedelta
from typing import Any, TypeVar

import pytest

from baokit import AsyncClient, AsyncKept, BaokitError, Client, Kept, KeptValue, Plaintext, Secret, Transit

SECRET = "openbao+kv2://secret/9a56cf04/python"
ROLE = "openbao+database://database/app"
ORDERS, SIGNER = "openbao+transit://transit/orders", "openbao+transit://transit/signer"
WEB = "openbao+pki://pki/web"
DATA = b"\x00\xffdata"

T = TypeVar("T")


def env(server: str) -> dict[str, str]:
    mounts = "secret,openbao+database:database,openbao+transit:transit,openbao+pki:pki"
    return {"OPENBAO_URL": os.environ[f"RELEASED_{server}_URL"], "OPENBAO_TOKEN": "root", "TENANT_ALLOWED_MOUNTS": mounts}


def ok(item: T | BaokitError) -> T:
    assert not isinstance(item, BaokitError)
    return item


def code(item: object) -> str:
    assert isinstance(item, BaokitError)
    return item.code


def field(kept: KeptValue, name: str) -> str:
    fields: Any = kept.value.expose()
    return str(fields[name])


def test_read_many() -> None:
    with Client.from_env(env("DEV")) as client:
        client.write(f"{SECRET}/many", {"user": "app", "port": 5432})
        uris = [f"{SECRET}/many#user", f"{SECRET}/many", f"{SECRET}/many#host", f"{SECRET}/missing"]
        items: list[Secret | BaokitError] = client.read_many(uris, timeout=60)
        assert (ok(items[0]).expose_str(), ok(items[0]).version) == ("app", 1)
        assert ok(items[1]).expose() == {"user": "app", "port": 5432}
        assert [code(item) for item in items[2:]] == ["FRAGMENT_NOT_FOUND", "SECRET_NOT_FOUND"]
        assert client.read_many([]) == []


def test_keep_replaces_a_secret_and_a_database_user() -> None:
    with Client.from_env(env("DEV"), keep_token_alive=True) as client:
        client.write(f"{SECRET}/kept#password", "one")
        user: Kept = client.keep(ROLE, timeout=60)
        changes = user.changes()
        first: KeptValue = next(changes)
        assert (first.generation, first.reason) == (1, "initial")
        assert field(first, "password") == field(user.current(), "password")
        with client.keep(f"{SECRET}/kept#password") as secret:
            assert secret.current().value.expose_str() == "one"
            client.write(f"{SECRET}/kept#password", "two")
            # This takes a second, after which the user is old enough to be replaced.
            updated = secret.refresh()
            assert (updated.value.expose_str(), updated.generation, updated.reason) == ("two", 2, "updated")
        second = user.refresh()
        assert (second.generation, second.reason, next(changes).generation) == (2, "rejected", 2)
        assert field(second, "username") != field(first, "username")
        user.close()
        assert list(changes) == []
        with pytest.raises(BaokitError, match="CLIENT_CLOSED"):
            user.current()


def test_keep_a_certificate() -> None:
    with Client.from_env(env("REAL")) as client:
        ttl = timedelta(minutes=10)
        with client.keep(WEB, "a.test", alt_names=["b.test"], ip_sans=["127.0.0.1"], uri_sans=["spiffe://a/b"], ttl=ttl) as kept:
            assert "BEGIN CERTIFICATE" in field(kept.current(), "certificate")
            assert "PRIVATE KEY" in field(kept.current(), "private_key")


def test_transit() -> None:
    with Client.from_env(env("REAL")) as client:
        key: Transit = client.transit(ORDERS, context=b"tenant")
        plaintext: Plaintext = key.decrypt(key.rewrap(key.encrypt(DATA, timeout=60)))
        assert plaintext.expose() == DATA
        (ciphertext,) = key.rewrap_batch([ok(item) for item in key.encrypt_batch([DATA])])
        bad, good = key.decrypt_batch(["malformed", ok(ciphertext)])
        assert (code(bad), ok(good).expose()) == ("REQUEST_REJECTED", DATA)

        row = client.transit(ORDERS, context=b"tenant", associated_data=b"row 1")
        bound = row.encrypt(DATA)
        assert bound.startswith("vault:v1:") and row.decrypt(bound).expose() == DATA
        with pytest.raises(BaokitError, match="REQUEST_REJECTED"):
            key.decrypt(bound)

        signer = client.transit(SIGNER, hash_algorithm="sha2-512", signature_algorithm="pkcs1v15")
        assert signer.verify(DATA, signer.sign(DATA))
        signature = ok(signer.sign_batch([DATA])[0])
        assert signer.verify_batch([(DATA, signature), (b"other", signature)]) == [True, False]


def test_asyncio() -> None:
    async def main() -> None:
        async with AsyncClient.from_env(env("DEV")) as client:
            await client.write(f"{SECRET}/async#user", "app")
            found, missing = await client.read_many([f"{SECRET}/async#user", f"{SECRET}/missing"])
            assert (ok(found).expose_str(), code(missing)) == ("app", "SECRET_NOT_FOUND")
            kept: AsyncKept
            async with await client.keep(ROLE) as kept:
                changes = kept.changes()
                assert field(await anext(changes), "username") == field(kept.current(), "username")
                assert field(await kept.refresh(), "password") == field(kept.current(), "password")
                await kept.close()
            assert [value async for value in kept.changes()] == []
        async with AsyncClient.from_env(env("REAL")) as client:
            key, signer = client.transit(ORDERS, context=b"tenant"), client.transit(SIGNER)
            assert (await key.decrypt(await key.encrypt(DATA))).expose() == DATA
            (plaintext,) = await key.decrypt_batch([ok(item) for item in await key.encrypt_batch([DATA])])
            assert ok(plaintext).expose() == DATA
            assert await signer.verify(DATA, await signer.sign(DATA))

    asyncio.run(main())
