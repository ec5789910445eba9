"""A failure at each public entry point that handles a secret leaves it in no frame of baokit's or of a database driver.

Django's cases are in tests/frameworks/django.
"""

import asyncio
import importlib
import inspect
import json
import os
import pkgutil
import traceback
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Annotated, Any

import fake_driver
import fastapi
import hvac
import pytest
import requests
import sentry_sdk
from pydantic_settings import BaseSettings, SettingsError
from sentry_sdk.envelope import Envelope
from sentry_sdk.transport import Transport
from sqlalchemy import QueuePool, create_engine
from sqlalchemy.exc import OperationalError
from starlette.exceptions import HTTPException

import baokit
from baokit import AsyncClient, BaokitError, Client, crudservice, resolve_references
from baokit.asgi import SecretsApi
from baokit.crudservice import OpenBaoVaultStrategy, RotationController, SecretPolicyService, VaultService
from baokit.hvac import Adapter
from baokit.opentelemetry import instrument
from baokit.pydantic import FromUri, SecretsSource
from baokit.sqlalchemy import use_credential
from baokit.testing import DevServer

# In two parts, because Sentry also sends the source lines around each frame.
MARKER = "-".join(["marker", "5e1c07"])
VALUE = {"password": MARKER}
STORED, MISSING, FORBIDDEN = (f"openbao+kv2://{path}" for path in ("secret/stored", "secret/missing", "other/app"))
DATABASE = "openbao+database://database/app"
# The application's frames, and those of the libraries that call baokit.
EXEMPT = {__name__, "hvac", "requests", "pydantic", "pydantic_settings", "starlette", "fastapi"}


def shown(value: object, depth: int = 6) -> str:
    """Renders a variable as error trackers do, which look into containers whatever their `repr` is."""
    items = value.values() if isinstance(value, Mapping) else value if isinstance(value, list | tuple | set) else ()
    return repr(value) + "".join(shown(item, depth - 1) for item in items if depth)


def leaks(error: BaseException | None) -> list[str]:
    """Returns the variables that hold a secret, in `error` and all exceptions that it links to."""
    if error is None:
        return []
    found = [
        f"{frame.f_globals['__name__']}.{frame.f_code.co_name}: {name}"
        for frame, _ in traceback.walk_tb(error.__traceback__)
        if frame.f_globals["__name__"].partition(".")[0] not in EXEMPT
        for name, value in frame.f_locals.items()
        if any(secret in shown(value) for secret in (MARKER, *fake_driver.passwords))
    ]
    linked = (error.__cause__, error.__context__, *getattr(error, "exceptions", ()))
    return found + [leak for it in linked for leak in leaks(it)]


@dataclass
class World:
    server: DevServer
    client: Client
    silent_url: str
    folder: Path

    @property
    def env(self) -> dict[str, str]:
        """Variables with a token that the server rejects."""
        return self.server.env | {"OPENBAO_TOKEN": MARKER, "TENANT_ALLOWED_MOUNTS": "secret,openbao+transit:transit"}

    def hanging(self) -> AsyncClient:
        return AsyncClient(url=self.silent_url, token=MARKER, allowed_mounts=["secret"])


@pytest.fixture
def world(baokit_server: DevServer, silent: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[World]:  # noqa: ANN401
    for name, value in (baokit_server.env | {"APP_PASSWORD": MARKER, "SECRETS_API_REQUIRE_AUTH": "false"}).items():
        monkeypatch.setenv(name, value)
    crudservice.set_shared_client(None)
    with Client.from_env(baokit_server.env, allowed_mounts=["secret", "openbao+database:database"]) as client:
        client.write(STORED, VALUE)
        yield World(baokit_server, client, silent.url, tmp_path)
    crudservice.set_shared_client(None)


Provoke = Callable[[World], object]
Expected = type[BaseException] | tuple[type[BaseException], ...]
# By the entry point's name, which may be followed by a comma and a variant.
CASES: dict[str, tuple[Provoke, Expected]] = {}


def case(name: str, provoke: Provoke, expected: Expected = BaokitError) -> None:
    assert name not in CASES
    CASES[name] = (provoke, expected)


def finish(result: object) -> None:
    if inspect.iscoroutine(result):
        asyncio.run(result)


def fail(*_: object, **__: object) -> None:
    raise RuntimeError("the application's code failed")


async def fail_async(*_: object) -> None:
    fail()


@dataclass
class Model:
    password: str = MARKER

    def __getattribute__(self, name: str) -> object:
        return fail() if name == "password" else super().__getattribute__(name)

    def __repr__(self) -> str:
        return f"Model({MARKER})"


@dataclass
class Steps:
    """`apply` returns a secret, and then `test` fails."""

    admin_password: str = MARKER
    test = fail

    def apply(self, *_: object) -> object:
        return VALUE

    undo = apply


# The clients. Most of their methods are native, and must stay without a Python frame that holds their arguments.
CLIENT_CALLS: dict[str, Callable[[Any], object]] = {
    "read": lambda it: it.read(STORED),
    "write": lambda it: it.write(STORED, VALUE),
    "patch": lambda it: it.patch(STORED, VALUE),
    "rotate": lambda it: it.rotate(STORED, VALUE),
    "rotate_with": lambda it: it.rotate_with(STORED, it.rotation(VALUE)),
    "rotate_applied, denied": lambda it: it.rotate_applied(STORED, it.rotation(VALUE), Steps()),
    "request": lambda it: it.request("POST", "secret/data/app", VALUE),
    "send": lambda it: it.send("POST", "secret/data/app", body=MARKER.encode(), token=MARKER),
    "kv2.write": lambda it: it.kv2("secret").write("app", VALUE),
    "kv2.patch": lambda it: it.kv2("secret").patch("app", VALUE),
    "sys.unseal": lambda it: it.sys.unseal(MARKER),
    "sys.rekey": lambda it: it.sys.rekey(MARKER, "nonce"),
    "sys.wrap": lambda it: it.sys.wrap(VALUE, 60),
    "sys.unwrap": lambda it: it.sys.unwrap(MARKER),
    "sys.rewrap": lambda it: it.sys.rewrap(MARKER),
    "sys.wrapping_lookup": lambda it: it.sys.wrapping_lookup(MARKER),
    "sys.raft.restore": lambda it: it.sys.raft.restore(MARKER.encode()),
    "transit.encrypt": lambda it: it.transit("openbao+transit://transit/key").encrypt(MARKER.encode()),
    "transit.encrypt_batch": lambda it: it.transit("openbao+transit://transit/key").encrypt_batch([MARKER.encode()]),
    "transit.sign": lambda it: it.transit("openbao+transit://transit/key").sign(MARKER.encode()),
    "transit.hmac": lambda it: it.transit("openbao+transit://transit/key").hmac(MARKER.encode()),
}


def add_client_cases(cls: type[Client] | type[AsyncClient]) -> None:
    def rotate(world: World) -> object:
        client = cls.from_env(world.server.env)
        return client.rotate_applied(STORED, client.rotation(VALUE), Steps())

    def read_with(world: World, **login: object) -> object:
        return cls(url=world.server.url, allowed_mounts=["secret"], timeout=2, **login).read(STORED)

    name, function = cls.__name__, partial(fail, client_secret=MARKER)
    for method, call in CLIENT_CALLS.items():
        case(f"{name}.{method}", lambda it, call=call: call(cls.from_env(it.env, timeout=2)))
    case(name, lambda it: cls(url=it.server.url, token=f"{MARKER}\n"))
    case(f"{name}.from_env", lambda it: cls.from_env(it.env | {"OPENBAO_URL": "?"}))
    case(f"{name}.write, failing model", lambda it: cls.from_env(it.env).write(STORED, Model()), RuntimeError)
    case(f"{name}.rotate_applied, after a step's result", rotate)
    case(f"{name}, login function", lambda it: read_with(it, login=function))
    case(f"{name}, jwt function", lambda it: read_with(it, jwt=function, auth_role="app"))
    case(f"{name}.via_secrets_api", lambda it: cls.via_secrets_api(it.server.url, function, timeout=2).read(STORED))


add_client_cases(Client)
add_client_cases(AsyncClient)


def resolve_environment(_: World) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("APP_KEY", f"{MISSING}#key")
        resolve_references(os.environ)


case("resolve_references", resolve_environment)
case("resolve_references, nested", lambda it: resolve_references({"db": [VALUE, MISSING]}, client=it.client))
case("resolve_references, client function", lambda _: resolve_references({**VALUE, "a": STORED}, client=fail), RuntimeError)
case("resolve_references, wrong type", lambda _: resolve_references([MARKER]), TypeError)
case("instrument", lambda _: instrument(MARKER), TypeError)


# The CRUDService classes.
@dataclass
class Database:
    password: str = MARKER

    async def get_credentials(self, ref: str) -> dict[str, str]:
        return {"user": "app", "password": self.password}


def with_invalid_variables(call: Callable[[], object], world: World) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("OPENBAO_TOKEN", MARKER)
        patch.setenv("OPENBAO_URL", "?")
        finish(call())


class FailingEnv(dict[str, str]):
    __getitem__ = fail


def strategy_call(method: str, *arguments: object) -> Provoke:
    return lambda it: getattr(OpenBaoVaultStrategy(AsyncClient.from_env(it.env)), method)(*arguments)


CALLER = SimpleNamespace(request=SimpleNamespace(state=SimpleNamespace(subject="ada", access_token=MARKER)))

for method in ("create_credentials", "create_or_update_secret", "update_credentials", "update_custom_metadata"):
    case(f"OpenBaoVaultStrategy.{method}", strategy_call(method, STORED, VALUE))
case("OpenBaoVaultStrategy.get_credentials", lambda _: OpenBaoVaultStrategy().get_credentials(f"{STORED}#missing"))
case("OpenBaoVaultStrategy.get_credentials_wrapped", strategy_call("get_credentials_wrapped", STORED, 60))
case("OpenBaoVaultStrategy.unwrap_token", strategy_call("unwrap_token", MARKER))
for checked in (VaultService, RotationController, SecretPolicyService):
    case(f"{checked.__name__}.__init__", lambda it, cls=checked: cls(env=FailingEnv(it.env)), RuntimeError)
case("VaultService.get_credentials", lambda _: VaultService(strategies={"openbao": Database()}).get_credentials(f"{STORED}#a"))
case(
    "VaultService.get_credentials, failing strategy",
    lambda it: VaultService(strategies={"openbao": SimpleNamespace(get_credentials=fail)}).get_credentials(STORED, CALLER),
    RuntimeError,
)
case("VaultService.strategies", lambda _: VaultService().strategies.__setitem__("openbao", Database()))
case("RotationController.rotate_kvv2", lambda _: RotationController().rotate_kvv2(FORBIDDEN, VALUE, CALLER))
case("RotationController.rotate_kvv2, failing model", lambda _: RotationController().rotate_kvv2(STORED, Model()), RuntimeError)
case("RotationController.rotate_kvv2, wrong call", lambda _: RotationController().rotate_kvv2(secret=MARKER), TypeError)
case("SecretPolicyService.authorize_use", lambda _: SecretPolicyService().authorize_use(FORBIDDEN, "execute", CALLER))
case("SecretPolicyService.authorize_batch", lambda _: SecretPolicyService().authorize_batch([FORBIDDEN], "execute", CALLER))
case("load_provider_config_generic", partial(with_invalid_variables, crudservice.load_provider_config_generic))
case("shared_client", partial(with_invalid_variables, crudservice.shared_client))
case("set_shared_client", lambda _: crudservice.set_shared_client(MARKER), TypeError)


# Cancellation. With a limit of 0, the task is cancelled before it starts.
def add_cancellations(name: str, start: Callable[[AsyncClient], Awaitable[object]]) -> None:
    async def cancel(limit: float, world: World) -> None:
        task = asyncio.ensure_future(start(world.hanging()))
        if limit:
            await asyncio.sleep(limit)
        task.cancel()
        await task

    case(f"{name}, cancelled", partial(cancel, 0.1), asyncio.CancelledError)
    case(f"{name}, cancelled before it starts", partial(cancel, 0), asyncio.CancelledError)


add_cancellations("AsyncClient.write", lambda it: it.write(STORED, VALUE))
add_cancellations("AsyncClient.rotate_applied", lambda it: it.rotate_applied(STORED, it.rotation(VALUE), Steps()))
add_cancellations("RotationController.rotate_kvv2", lambda it: RotationController(it).rotate_kvv2(STORED, VALUE))
add_cancellations("OpenBaoVaultStrategy.unwrap_token", lambda it: OpenBaoVaultStrategy(it).unwrap_token(MARKER))


# ASGI.
def request_scope() -> dict[str, object]:
    headers = [(b"authorization", f"Bearer {MARKER}".encode())]
    query = f"uri={STORED}".encode()
    return {"type": "http", "method": "GET", "path": "/api/secrets/value", "query_string": query, "headers": headers}


async def receive_nothing() -> None:
    await asyncio.Event().wait()


async def respond_through_fastapi(_: World) -> None:
    app = fastapi.FastAPI()
    SecretsApi.from_env().add_to(app)
    await app(request_scope(), receive_nothing, fail_async)


async def authenticate_a_malformed_token(world: World) -> None:
    checks = {"SECRETS_API_REQUIRE_AUTH": "true", "OIDC_ISSUER": "http://127.0.0.1:9", "ENVIRONMENT": "test"}
    api = SecretsApi.from_env(world.env | checks)
    await api.authenticate(fastapi.Request(request_scope()))


async def lose_the_body(_: World) -> None:
    """Raises the exception of the task that receives the body, which asyncio would log."""
    tasks = []

    async def receive() -> dict[str, object]:
        tasks.append(asyncio.current_task())
        if len(tasks) > 1:
            fail()
        return {"type": "http.request", "body": MARKER.encode(), "more_body": True}

    scope = request_scope() | {"method": "POST", "path": "/api/secrets/rotate"}
    serving = asyncio.ensure_future(SecretsApi.from_env()(scope, receive, fail_async))
    while not tasks:
        await asyncio.sleep(0)
    serving.cancel()
    await tasks[0]


case("SecretsApi.from_env", lambda it: SecretsApi.from_env(it.env | {"OPENBAO_URL": "?"}, token=MARKER))
case("SecretsApi.__call__", lambda _: SecretsApi.from_env()(request_scope(), receive_nothing, fail_async), RuntimeError)
case("SecretsApi.__call__, receiving", lose_the_body, RuntimeError)
case("SecretsApi.authenticate", authenticate_a_malformed_token, HTTPException)
case("SecretsApi.add_to", respond_through_fastapi, RuntimeError)


# hvac.
def hvac_client(world: World, **options: object) -> hvac.Client:
    return hvac.Client(**{"url": world.server.url, "token": MARKER, "adapter": Adapter, **options})


def write_with_hvac(world: World, **options: object) -> None:
    hvac_client(world, **options).secrets.kv.v2.create_or_update_secret("app", VALUE)


def write_with_binary_key(world: World) -> None:
    (key := world.folder / "key.der").write_bytes(b"\x30\x82" + MARKER.encode())
    write_with_hvac(world, cert=(key, key))


case("RawAdapter.__init__", lambda it: hvac_client(it, on_client=1), TypeError)
case("RawAdapter.login", lambda it: hvac_client(it).auth.approle.login("app", MARKER), hvac.exceptions.VaultError)
case("RawAdapter, timeout", lambda it: write_with_hvac(it, url=it.silent_url, timeout=0.2), requests.RequestException)
case("RawAdapter, invalid token", lambda it: write_with_hvac(it, token=f"{MARKER}\n"), requests.RequestException)
case("RawAdapter, binary key", write_with_binary_key, (requests.RequestException, UnicodeError))


# pydantic.
class Bound(BaseSettings, hide_input_in_errors=True):
    password: Annotated[str, FromUri(f"{STORED}#password")]

    @classmethod
    def settings_customise_sources(cls, settings_cls: type[BaseSettings], init_settings: object, **_: object) -> tuple[Any, ...]:
        return init_settings, SecretsSource(settings_cls)


class Incomplete(Bound):
    key: Annotated[str, FromUri(f"{MISSING}#key")]


class Partial(Bound):
    db: Annotated[Database, FromUri(f"{STORED}#password")]


case("SecretsSource.__call__", lambda _: Incomplete(), SettingsError)
case("SecretsSource.__call__, partly set", lambda _: Partial(db={"host": "db"}), SettingsError)
case("SecretsSource.__call__, overridden", lambda _: Incomplete(password=MARKER), SettingsError)


# SQLAlchemy.
def connect(world: World) -> None:
    world.client.request("POST", "sys/mounts/database", {"type": "database"})
    world.client.request("POST", "database/roles/app", {"default_ttl": 3600})
    engine = create_engine("sqlite://", poolclass=QueuePool)
    engine.dialect.connect = fake_driver.connect
    try:
        use_credential(engine, world.client, DATABASE)
        engine.connect()
    finally:
        engine.dispose()


def use_url_with_password(world: World) -> None:
    engine = create_engine("sqlite://")
    engine.url = engine.url.set(password=MARKER)
    use_credential(engine, world.client, DATABASE)


case("use_credential", use_url_with_password, ValueError)
case("use_credential, database is down", connect, OperationalError)

# The public functions that neither take nor obtain a secret.
WITHOUT_SECRETS = {
    *(f"OpenBaoVaultStrategy.{name}" for name in ("__init__", "delete_credentials", "delete_secret", "destroy_secret_versions")),
    *(f"OpenBaoVaultStrategy.{name}" for name in ("get_latest_version", "list_credentials", "list_keys")),
    *(f"OpenBaoVaultStrategy.{name}" for name in ("read_secret_metadata", "undelete_versions")),
    *("RawAdapter.urljoin", "SecretsApi.__init__", "SecretsApi.finished", "FromUri.__init__"),
    *("SecretsSource.__init__", "SecretsSource.get_field_value", "install", "close"),
}


@pytest.mark.parametrize("name", CASES)
def test_failure_leaves_no_secret_in_frames(name: str, world: World) -> None:
    provoke, expected = CASES[name]

    async def awaited(call: Awaitable[object]) -> BaseException:
        # Caught in the task, because `asyncio.run` replaces a `CancelledError` on some versions.
        with pytest.raises(expected) as caught:
            await call
        return caught.value

    try:
        call = provoke(world)
    except expected as error:
        assert leaks(error) == []
    else:
        assert leaks(asyncio.run(awaited(call))) == []


def entry_points() -> Iterator[str]:
    """Yields the public functions and methods that are written in Python, apart from those of the result types."""
    modules = [it.name for it in pkgutil.iter_modules(baokit.__path__) if it.name[0] != "_" and it.name not in ("sys", "testing")]
    yield from (name for name in baokit.__all__ if inspect.isfunction(getattr(baokit, name)))
    for module in (importlib.import_module(f"baokit.{name}") for name in modules):
        for name in module.__all__:
            public = getattr(module, name)
            if inspect.isfunction(public):
                yield name
            # An exception has no arguments to hide, and `Adapter` only inherits from `RawAdapter`.
            elif inspect.isclass(public) and not issubclass(public, BaseException) and public is not Adapter:
                for method, member in inspect.getmembers(public, inspect.isroutine):
                    is_public = method[0] != "_" or method in ("__init__", "__call__")
                    if is_public and getattr(member, "__module__", "").startswith("baokit"):
                        yield f"{name}.{method}"


def test_each_entry_point_has_a_case() -> None:
    assert set(entry_points()) - {name.partition(",")[0] for name in CASES} == WITHOUT_SECRETS


@pytest.mark.parametrize("name", ["resolve_references", "use_credential, database is down"])
def test_sentry_receives_no_secret(name: str, world: World) -> None:
    events = []

    class Local(Transport):
        def capture_envelope(self, envelope: Envelope) -> None:
            events.extend(filter(None, [envelope.get_event()]))

    provoke, expected = CASES[name]
    # The default integrations would patch other libraries for the rest of the session.
    sentry = sentry_sdk.Client(dsn="http://key@127.0.0.1:1/1", transport=Local, default_integrations=False)
    with pytest.raises(expected) as caught:
        finish(provoke(world))
    with sentry_sdk.new_scope() as scope:
        scope.set_client(sentry)
        sentry_sdk.capture_exception(caught.value)
    sentry.close()
    (event,) = events
    frames = [frame for it in event["exception"]["values"] for frame in it.get("stacktrace", {}).get("frames", [])]
    assert any(frame["module"].startswith("baokit") for frame in frames)
    assert any(frame["vars"] for frame in frames if frame["module"] == __name__), "Sentry collects variables"
    assert not any(secret in json.dumps(event, default=repr) for secret in (MARKER, *fake_driver.passwords))
