"""`baokit.crudservice` and `baokit.asgi` share one client, which an application can set, reset and observe."""

import asyncio
import os
import subprocess
import sys
import threading
import traceback
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest
from conftest import app_role
from prerequisites import require_packages
from test_asgi import call

from baokit import AsyncClient, BaokitError, Client, Outcome, Span, crudservice
from baokit.asgi import SecretsApi
from baokit.crudservice import OpenBaoVaultStrategy, VaultOperationError, VaultService, load_provider_config_generic
from baokit.testing import DevServer

URI = "openbao+kv2://secret/shared#token"


@pytest.fixture(autouse=True)
def reset(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setenv("SECRETS_API_REQUIRE_AUTH", "false")
    yield
    crudservice.set_shared_client(None)


class Operations:
    def __init__(self) -> None:
        self.names: list[str] = []

    def on_end(self, span: Span, _: Outcome) -> None:
        self.names.append(span.name)


def store(url: str, value: str) -> None:
    with Client(url=url, token="root", allowed_mounts=["secret"]) as client:
        client.write(URI, value)


def use(env: dict[str, str], monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in env.items():
        monkeypatch.setenv(name, value)


def from_service() -> object:
    return asyncio.run(VaultService().get_credentials(URI))


def from_api(api: SecretsApi) -> object:
    status, _, body = asyncio.run(call(api, "GET", f"/api/secrets/value?uri={URI.replace('#', '%23')}"))
    return body["value"] if status == 200 else status


@pytest.fixture
def single_use(real_server: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Sets the variables of an AppRole whose secret ID allows one login."""
    app_role(real_server)
    store(real_server, "one")
    with Client(url=real_server, token="root") as root:
        root.request("POST", "auth/approle/role/once", {"token_policies": ["tests"], "secret_id_num_uses": 1, "role_id": "once"})
        secret_id = root.request("POST", "auth/approle/role/once/secret-id", {}).expose()["data"]["secret_id"]
    use({"OPENBAO_URL": real_server, "OPENBAO_ROLE_ID": "once", "OPENBAO_SECRET_ID": secret_id}, monkeypatch)
    monkeypatch.setenv("TENANT_ALLOWED_MOUNTS", "secret")


@pytest.mark.usefixtures("single_use")
def test_service_and_apis_with_the_same_settings_log_in_once() -> None:
    early = SecretsApi.from_env()
    assert from_service() == "one"
    late = [SecretsApi.from_env(), SecretsApi.from_env({**os.environ, "SECRETS_AUDIENCE": "other"})]
    assert [from_api(api) for api in (early, *late)] == ["one"] * 3


@pytest.mark.usefixtures("single_use")
def test_threads_with_their_own_loops_log_in_once() -> None:
    start = threading.Barrier(8)

    def first_call(index: int) -> object:
        start.wait(60)
        return from_service() if index % 2 else from_api(SecretsApi.from_env())

    with ThreadPoolExecutor(8) as threads:
        assert set(threads.map(first_call, range(8))) == {"one"}


def test_api_with_other_settings_has_its_own_client(baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    with DevServer() as other:
        store(baokit_server.url, "one")
        store(other.url, "two")
        use(baokit_server.env, monkeypatch)
        first, own = SecretsApi.from_env(), [SecretsApi.from_env({**os.environ, **other.env}), SecretsApi.from_env(url=other.url)]
        assert from_service() == "one"
        use(other.env, monkeypatch)
        assert [from_api(api) for api in (first, SecretsApi.from_env(), *own)] == ["one", "two", "two", "two"]
        crudservice.set_shared_client(AsyncClient.from_env(baokit_server.env))
        assert [from_api(api) for api in own] == ["two", "two"]


def test_existing_objects_follow_set_and_reset(baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    with DevServer() as other:
        store(baokit_server.url, "one")
        store(other.url, "two")
        client = AsyncClient.from_env(baokit_server.env)
        crudservice.set_shared_client(client)
        api, strategy = SecretsApi.from_env(), OpenBaoVaultStrategy()

        def values() -> set[object]:
            return {from_service(), from_api(api), asyncio.run(strategy.get_credentials(URI))["token"]}

        assert (crudservice.shared_client(), values()) == (client, {"one"})
        crudservice.set_shared_client(None)
        asyncio.run(api.finished())
        use(other.env, monkeypatch)
        assert values() == {"two"}
        crudservice.set_shared_client(client)
        assert values() == {"one"}


def test_blocking_client_is_rejected(client: Client) -> None:
    with pytest.raises(TypeError, match=r"must be a baokit\.AsyncClient or None, not Client"):
        crudservice.set_shared_client(client)


def test_invalid_variables_leave_no_secret_in_the_traceback(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OPENBAO_TOKEN", "canary")
    with pytest.raises(BaokitError, match="MISSING_SETTING") as caught:
        crudservice.shared_client()
    shown = "".join(traceback.TracebackException.from_exception(caught.value, capture_locals=True).format())
    assert "canary" not in shown


def test_instrumented_client_reports_service_and_api(baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    require_packages("opentelemetry.sdk")
    from opentelemetry.sdk.metrics import MeterProvider
    from opentelemetry.sdk.metrics.export import InMemoryMetricReader
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import SimpleSpanProcessor
    from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

    from baokit.opentelemetry import instrument

    store(baokit_server.url, "one")
    use(baokit_server.env, monkeypatch)
    api, tracers, spans, metrics = SecretsApi.from_env(), TracerProvider(), InMemorySpanExporter(), InMemoryMetricReader()
    tracers.add_span_processor(SimpleSpanProcessor(spans))
    instrument(crudservice.shared_client(), tracer_provider=tracers, meter_provider=MeterProvider([metrics]))
    for read in (from_service, lambda: from_api(api)):
        spans.clear()
        with tracers.get_tracer("test").start_as_current_span("request") as request:
            assert read() == "one"
        (span,) = (span for span in spans.get_finished_spans() if span.name == "baokit.read")
        assert span.parent == request.get_span_context()
    assert "baokit.operation.duration" in metrics.get_metrics_data().to_json()


@pytest.mark.skipif(not hasattr(os, "fork"), reason="requires fork")
@pytest.mark.parametrize("changes_variables", [False, True])
def test_forked_child_logs_in_once(baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch, changes_variables: bool) -> None:
    store(baokit_server.url, "one")
    role, other = app_role(baokit_server.url), app_role(baokit_server.url)
    use(baokit_server.env | {"OPENBAO_ROLE_ID": role["role_id"], "OPENBAO_SECRET_ID": role["secret_id"]}, monkeypatch)
    api, observer = SecretsApi.from_env(), Operations()
    crudservice.shared_client().observe(observer)
    assert from_service() == "one"
    baokit_server.clear_requests()
    if (child := os.fork()) == 0:
        try:
            observer.names.clear()
            if changes_variables:
                os.environ["OPENBAO_SECRET_ID"] = other["secret_id"]
            assert (from_service(), from_api(api)) == ("one", "one")
            assert observer.names.count("baokit.read") == (0 if changes_variables else 2)
            os._exit(0)
        finally:
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
    assert from_api(api) == "one"
    assert [request.target for request in baokit_server.requests].count("/v1/auth/approle/login") == 1


CONSECUTIVE_TESTS = """
import asyncio
import pytest
from baokit.crudservice import RotationController

@pytest.mark.parametrize("attempt", range(2))
def test_first_version(baokit_server, monkeypatch, attempt):
    for name, value in {**baokit_server.env, "OPENBAO_TIMEOUT": "5"}.items():
        monkeypatch.setenv(name, value)
    assert asyncio.run(RotationController().rotate_kvv2("openbao+kv2://secret/app#token", "one"))["new_version"] == 1
"""


def test_each_test_reaches_its_own_baokit_server(tmp_path: Path) -> None:
    (tmp_path / "test_app.py").write_text(CONSECUTIVE_TESTS)
    done = subprocess.run([sys.executable, "-m", "pytest", "-q"], cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert "2 passed" in done.stdout, done.stdout


class Azure:
    async def get_credentials(self, ref: str) -> dict[str, str]:
        return {"token": "azure"}


def test_strategies_with_their_own_client_need_no_variables(baokit_server: DevServer) -> None:
    store(baokit_server.url, "one")
    client = AsyncClient.from_env(baokit_server.env, allowed_mounts=["secret", "azure:vault"])
    service = VaultService(strategies={"openbao": OpenBaoVaultStrategy(client), "azure": Azure()})
    assert [asyncio.run(service.get_credentials(uri)) for uri in (URI, "azure://vault/app#token")] == ["one", "azure"]
    for uri in ("openbao+kv2://other/app", "azure://other/app"):
        with pytest.raises(VaultOperationError, match="TENANT_MOUNT_MISMATCH"):
            asyncio.run(service.get_credentials(uri))


def test_callers_of_an_own_client_are_checked(baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TENANT_SALT", "0123456789abcdef")
    use({"SECRETS_API_REQUIRE_AUTH": "true", "OIDC_ISSUER": baokit_server.url}, monkeypatch)
    service = VaultService(strategies={"openbao": OpenBaoVaultStrategy(AsyncClient.from_env(baokit_server.env))})
    with pytest.raises(crudservice.VaultAuthenticationError):
        asyncio.run(service.get_credentials(URI))
    assert not baokit_server.requests


@pytest.mark.parametrize("has_variables", [False, True])
def test_new_client_does_not_forget_used_tokens(
    baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch, *, has_variables: bool
) -> None:
    store(baokit_server.url, "one")
    use({"ANTI_REPLAY_TTL_S": "60", "ENVIRONMENT": "test", **(baokit_server.env if has_variables else {})}, monkeypatch)
    context = SimpleNamespace(request=SimpleNamespace(state=SimpleNamespace(subject="app", token_jti="once")))

    async def read() -> object:
        async with AsyncClient.from_env(baokit_server.env) as client:
            return await VaultService(strategies={"openbao": OpenBaoVaultStrategy(client)}).get_credentials(URI, context)

    assert asyncio.run(read()) == "one"
    with pytest.raises(crudservice.VaultAuthenticationError, match="TOKEN_REPLAYED"):
        asyncio.run(read())


def test_other_providers_keep_the_shared_mounts(baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    use(baokit_server.env | {"TENANT_ALLOWED_MOUNTS": "azure:vault"}, monkeypatch)
    strategies = {"openbao": OpenBaoVaultStrategy(AsyncClient.from_env(baokit_server.env)), "azure": Azure()}
    assert asyncio.run(VaultService(strategies=strategies).get_credentials("azure://vault/app#token")) == "azure"


@pytest.mark.parametrize(
    ("provider", "env", "expected"),
    [
        ("openbao", {"OPENBAO_ROLE_ID": "r", "OPENBAO_SECRET_ID_FILE": "file"}, {"role_id": "r", "secret_id": "stored"}),
        ("hashicorp", {"VAULT_ROLE_ID": "r", "HASHICORP_SECRET_ID_FILE": "file"}, {"role_id": "r", "secret_id": "stored"}),
        ("openbao", {"BAO_ROLE_ID": "r", "BAO_SECRET_ID": "s", "OPENBAO_SECRET_ID_FILE": "x"}, dict(role_id="r", secret_id="s")),
        ("openbao", {"OPENBAO_TOKEN_FILE": "file"}, {"token": "stored"}),
        ("openbao", {"VAULT_TOKEN_PATH": "file"}, {"token": "stored"}),
    ],
)
def test_provider_config_reads_credential_files(
    provider: str, env: dict[str, str], expected: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    use({"VAULT_ADDR": "http://127.0.0.1:1", **env}, monkeypatch)
    Path("file").write_bytes(b"\xef\xbb\xbfstored\r\n")
    config = asyncio.run(load_provider_config_generic(provider))
    assert {name: config[name] for name in config.keys() & {"token", "role_id", "secret_id"}} == expected


@pytest.mark.parametrize("content", [None, b"\n", b"canary \n", b"\xffcanary", b"canary" * 2000], ids=range(5))
def test_provider_config_reports_an_unusable_file(content: bytes | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "file"
    if content:
        file.write_bytes(content)
    use({"VAULT_ADDR": "http://127.0.0.1:1", "OPENBAO_ROLE_ID": "r", "OPENBAO_SECRET_ID_FILE": str(file)}, monkeypatch)
    with pytest.raises(VaultOperationError, match="INVALID_SETTING: OPENBAO_SECRET_ID_FILE") as caught:
        asyncio.run(load_provider_config_generic())
    assert caught.value.code == "INVALID_SETTING"
    assert "canary" not in "".join(traceback.format_exception(caught.value))
