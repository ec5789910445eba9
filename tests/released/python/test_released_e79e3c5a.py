"""Programs written against commit e79e3c5a, for logins, telemetry, references and more engines; never edited afterwards."""

import asyncio
import os
from pathlib import Path
from typing import Any, TypeVar

import pytest
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader
from opentelemetry.trace import NoOpTracerProvider

from baokit import AsyncClient, BaokitError, Client, DataKey, OperationStats, Outcome, Span, Stats, resolve_references
from baokit.opentelemetry import instrument

SECRET = "openbao+kv2://secret/e79e3c5a/python"
ORDERS = "openbao+transit://transit/orders"
MOUNTS = "secret,openbao+lease:database,openbao+transit:transit,openbao+pki:pki,openbao+kv1:legacy"
DATA = b"\x00\xffdata"

T = TypeVar("T")


def env(server: str) -> dict[str, str]:
    return {"OPENBAO_URL": os.environ[f"RELEASED_{server}_URL"], "TENANT_ALLOWED_MOUNTS": MOUNTS}


def root(server: str) -> dict[str, str]:
    return {**env(server), "OPENBAO_TOKEN": "root"}


def ok(item: T | BaokitError) -> T:
    assert not isinstance(item, BaokitError)
    return item


class Operations:
    include_paths = True

    def __init__(self) -> None:
        self.ended: list[tuple[str, object, str | None]] = []

    def on_start(self, span: Span) -> str | None:
        return "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

    def on_end(self, span: Span, outcome: Outcome) -> None:
        _id, _parent, name, kind, _is_background, attributes = span
        _duration, error, _attributes = outcome
        if kind == "operation":
            self.ended.append((name, attributes["baokit.uri"], error))


def test_strong_reads() -> None:
    with Client.from_env(root("REAL"), consistency="session") as client:
        client.write(f"{SECRET}/strong#user", "app")
        assert client.read(f"{SECRET}/strong#user", strong=True).expose_str() == "app"
        assert client.kv2("secret").read("e79e3c5a/python/strong", strong=True).version == 1


def test_observer_and_stats() -> None:
    uri, missing, observer = f"{SECRET}/observed#user", f"{SECRET}/missing", Operations()
    with Client.from_env(root("DEV"), cache_ttl=600) as client:
        client.write(uri, "app")
        client.observe(observer)
        client.read(uri)
        client.read(uri)
        with pytest.raises(BaokitError):
            client.read(missing)
        assert observer.ended == [("baokit.read", uri, None)] * 2 + [("baokit.read", missing, "SECRET_NOT_FOUND")]
        stats: Stats = client.stats()
    operations, attempts, failovers, cache_hits, token_ttl, credential_ttls = stats
    assert (attempts > 0, failovers, cache_hits, token_ttl, credential_ttls) == (True, 0, 1, None, {})
    assert stats == Stats(operations, attempts, failovers, cache_hits, token_ttl, credential_ttls)
    assert stats._replace(failovers=1)._asdict()["failovers"] == 1
    failed: list[OperationStats] = [it for it in stats.operations if it.code]
    assert [(operation, code, calls) for operation, code, calls, _ in failed] == [("read", "SECRET_NOT_FOUND", 1)]


def test_opentelemetry() -> None:
    reader = InMemoryMetricReader()
    meters = MeterProvider([reader], shutdown_on_exit=False)
    with Client.from_env(root("DEV")) as client:
        instrument(client, tracer_provider=NoOpTracerProvider(), meter_provider=meters, include_paths=True).lookup_self()
    data = reader.get_metrics_data()
    assert data is not None
    names = {metric.name for metric in data.resource_metrics[0].scope_metrics[0].metrics}
    assert names >= {"baokit.operation.duration", "baokit.attempts", "baokit.failovers"}


def test_logins_and_approval(tmp_path: Path) -> None:
    Client.from_env(env("REAL"), auth_role="app", jwt=lambda: "jwt").close()
    (tmp_path / "password").write_text("password\n")
    with Client.from_env(env("REAL"), username="app", password_file=str(tmp_path / "password")) as client:
        assert "app" in client.lookup_self().policies
    with Client.from_env(env("REAL"), login=lambda: ("auth/userpass/login/app", {"password": "password"})) as client:
        with pytest.raises(BaokitError, match="APPROVAL_REQUIRED") as raised:
            client.sys.put_policy("deferred", "# none")
        approval = raised.value.approval
        assert approval is not None and approval.accessor
        with pytest.raises(BaokitError):
            client.sys.unwrap(approval.token)


def test_resolve_references() -> None:
    uri = f"{SECRET}/settings#user"
    settings: dict[str, Any] = {"DB": {"USER": uri}, "RAW": uri, "EXTRA": f"optional:{SECRET}/missing#key"}
    with Client.from_env(root("DEV")) as client:
        client.write(uri, "app")
        assert resolve_references(settings, client=client, literal=["RAW"]) == {"DB": {"USER": "app"}, "RAW": uri}


def test_kv1_leases_and_pem(tmp_path: Path) -> None:
    with Client.from_env(root("REAL")) as client:
        assert client.read("openbao+kv1://legacy/app#user").expose_str() == "app"
        with client.keep("openbao+pki://pki/web", "a.test") as certificate:
            certificate.write_pem(tmp_path / "tls.pem")
            assert "PRIVATE KEY" in (tmp_path / "tls.pem").read_text()
    with Client.from_env(root("DEV")) as client:
        kept = client.keep("openbao+lease://database/app")
        assert kept.current().expires_at is not None
        kept.close(timeout=60)


def test_data_keys_hmacs_and_contexts() -> None:
    with Client.from_env(root("REAL")) as client:
        data_key: DataKey = client.transit(ORDERS, context=b"one").data_key()
        plaintext, ciphertext = data_key
        wrapped = client.transit(ORDERS, context=b"two").wrapped_data_key(bits=512)
        key = client.transit(ORDERS)
        first, second = key.decrypt_batch([ciphertext, wrapped], contexts=[b"one", b"two"])
        assert (ok(first).expose(), len(ok(second).expose())) == (plaintext.expose(), 64)
        assert key.verify_hmac(DATA, key.hmac(DATA))
        hmac = ok(key.hmac_batch([DATA])[0])
        assert key.verify_hmac_batch([(DATA, hmac), (b"other", hmac)]) == [True, False]


def test_asyncio() -> None:
    async def login() -> tuple[str, dict[str, str]]:
        return "auth/userpass/login/app", {"password": "password"}

    async def main() -> None:
        async with AsyncClient.from_env(env("REAL"), login=login) as client:
            assert "app" in (await client.lookup_self()).policies
            assert client.stats().token_ttl
        async with AsyncClient.from_env(root("REAL")) as client:
            await client.write(f"{SECRET}/async#user", "app")
            assert (await client.read(f"{SECRET}/async#user", strong=True)).expose_str() == "app"
            key = client.transit(ORDERS, context=b"one")
            data_key = await key.data_key(bits=128)
            assert (await key.decrypt(data_key.ciphertext)).expose() == data_key.plaintext.expose()

    asyncio.run(main())
