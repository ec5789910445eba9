"""pydantic models as values: unset and computed fields in a patch, and aliases."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Annotated, Any, Literal

import pydantic
import pytest
from pydantic import (
    AliasChoices,
    BaseModel,
    ConfigDict,
    Field,
    RootModel,
    SecretStr,
    SerializerFunctionWrapHandler,
    computed_field,
    field_validator,
    model_serializer,
)
from pydantic.alias_generators import to_camel

from baokit import AsyncClient, BaokitError, Client
from baokit.testing import DevServer

URI = "openbao+kv2://secret/app"
OLD = {"user": "app", "password": "old"}
NEW = {"user": "app", "password": "new"}


class Update(BaseModel):
    user: str | None = None
    password: SecretStr | None = None


class Nested(BaseModel):
    db: Update = Update()


class Open(BaseModel, extra="allow"):
    pass


@dataclass
class Holder:
    db: Update


class Computed(BaseModel):
    user: str | None = None

    @computed_field
    def dsn(self) -> str | None:
        return self.user and f"{self.user}@db"


def test_patch_removes_only_keys_that_were_set_to_none(client: Client) -> None:
    client.write(URI, OLD)
    client.patch(URI, Update(password="new"))
    assert client.read(URI).expose() == NEW
    client.kv2("secret").patch("app", Update(password=None))
    assert client.read(URI).expose() == {"user": "app"}


@pytest.mark.parametrize("outer", [dict, Nested, Open, Holder, RootModel[dict[str, Update]], RootModel[Holder]])
def test_patch_keeps_unset_keys_of_nested_models(client: Client, outer: type) -> None:
    client.write(URI, {"db": OLD})
    client.patch(URI, outer(db=Update(password="new")))
    assert client.read(URI).expose() == {"db": NEW}


def test_patch_applies_factories_and_changes_inside_defaults(client: Client) -> None:
    class WithPort(Nested):
        port: int = Field(default_factory=lambda: 5432)
        hosts: list[str] = Field([])

    changes = WithPort()
    changes.hosts.append("a")
    changes.db.password = None
    client.write(URI, {"db": OLD})
    client.patch(URI, changes)
    assert client.read(URI).expose() == {"db": {"user": "app"}, "port": 5432, "hosts": ["a"]}


def test_write_and_lists_store_unset_fields(client: Client) -> None:
    model, stored = Update(user="app"), {"user": "app", "password": None}
    client.write(URI, {"written": model})
    client.patch(URI, {"dumped": [stored], "list": [model], "root": RootModel[list[Update]]([model])})
    secret = client.read(URI).expose()
    assert secret["written"] == stored
    assert secret["list"] == secret["root"] == secret["dumped"]


def test_ignored_alias_warns_once(client: Client, caplog: pytest.LogCaptureFixture) -> None:
    class Login(BaseModel):
        password: str = Field(alias="DB_PASSWORD")

    for _ in range(2):
        client.write(URI, Open(logins=[Login(DB_PASSWORD="canary")]))
    assert client.read(URI).expose() == {"logins": [{"password": "canary"}]}
    (message,) = caplog.messages
    assert "Login.password" in message and "serialize_by_alias" in message and "canary" not in message


@pytest.mark.parametrize("by_alias", [True, False])
def test_chosen_names_apply_without_warning(client: Client, caplog: pytest.LogCaptureFixture, by_alias: bool) -> None:
    class Login(BaseModel, serialize_by_alias=by_alias):
        user: str | None = Field(None, alias="USER")
        password: str = Field(alias="PASSWORD")
        port: int = Field(1, validation_alias=AliasChoices("port", "PORT"))

    key = str.upper if by_alias else str
    client.write(URI, {key("user"): "app"})
    client.patch(URI, Login(PASSWORD="new", port=1))
    assert client.read(URI).expose() == {key("user"): "app", key("password"): "new", "port": 1}
    assert not caplog.messages


def test_patch_removes_only_keys_that_the_model_means_to_remove(client: Client) -> None:
    class Upper(Update):
        @model_serializer(mode="wrap")
        def _upper(self, dump: SerializerFunctionWrapHandler) -> object:
            return {"app": {key.upper(): value for key, value in dump(self).items()}}

    class Drop(Nested):
        old: None = None

    client.write(URI, {"app": {"USER": "app", "PASSWORD": "kept"}, "db": "dsn", "old": "1"})
    client.patch(URI, Upper(user="new"))
    client.patch(URI, Drop())
    assert client.read(URI).expose() == {"app": {"USER": "new", "PASSWORD": "kept"}, "db": "dsn"}


def test_patch_omits_a_computed_none(client: Client) -> None:
    client.write(URI, {"user": "old", "dsn": "kept"})
    client.patch(URI, Computed(user=None))
    assert client.read(URI).expose() == {"dsn": "kept"}
    client.patch(URI, Computed(user="app"))
    assert client.read(URI).expose() == {"user": "app", "dsn": "app@db"}


def test_write_stores_a_computed_none(client: Client) -> None:
    client.write(URI, Computed())
    assert client.read(URI).expose() == {"user": None, "dsn": None}


@pytest.mark.parametrize("outer", [dict, Open, Holder, RootModel[dict[str, Computed]]])
def test_patch_omits_a_computed_none_of_a_nested_model(client: Client, outer: type) -> None:
    client.write(URI, {"db": {"user": "old", "dsn": "kept"}})
    client.patch(URI, outer(db=Computed(user=None)))
    assert client.read(URI).expose() == {"db": {"dsn": "kept"}}


@pytest.mark.parametrize("result", [Update(password="new"), {"user": None, "password": "new", "tls": {"ca": None}}])
def test_patch_omits_nones_inside_a_computed_value(client: Client, result: object) -> None:
    class Derived(BaseModel):
        @computed_field
        @cached_property
        def db(self) -> object:
            return result

        @computed_field
        def replica(self) -> Update:
            return Update()

    client.write(URI, {"db": OLD, "replica": "dsn"})
    client.patch(URI, Derived())
    assert client.read(URI).expose() == {"db": NEW, "replica": "dsn"}


@pytest.mark.parametrize("by_alias", [True, False])
def test_patch_omits_a_computed_none_under_its_alias(client: Client, by_alias: bool) -> None:
    class Aliased(Computed, alias_generator=str.upper, serialize_by_alias=by_alias):
        @computed_field(alias="URL")
        def url(self) -> str | None:
            return None

    key = str.upper if by_alias else str
    kept = {key("dsn"): "kept", key("url"): "kept"}
    client.write(URI, {key("user"): "old", **kept})
    client.patch(URI, Aliased(USER=None))
    assert client.read(URI).expose() == kept


def test_patch_omits_a_computed_none_that_a_serializer_moved(client: Client) -> None:
    class Upper(Computed):
        replica: Computed

        @model_serializer(mode="wrap")
        def _upper(self, dump: SerializerFunctionWrapHandler) -> object:
            return {"app": {key.upper(): value for key, value in dump(self).items()}}

    client.write(URI, {"app": {"USER": "old", "DSN": "kept", "REPLICA": {"user": "old", "dsn": "kept"}}})
    client.patch(URI, Upper(user=None, replica=Computed(user=None)))
    assert client.read(URI).expose() == {"app": {"DSN": "kept", "REPLICA": {"dsn": "kept"}}}


@pytest.mark.parametrize("decorator", [dataclass, pydantic.dataclasses.dataclass], ids=["standard", "pydantic"])
def test_patch_omits_a_computed_none_of_a_dataclass_in_a_model(client: Client, decorator: Callable[[type], type]) -> None:
    @decorator
    class Login:
        user: str | None

        @computed_field
        @property
        def dsn(self) -> str | None:
            return None

    client.write(URI, {"db": {"user": "old", "dsn": "kept"}})
    client.patch(URI, RootModel[dict[str, Login]]({"db": Login(None)}))
    assert client.read(URI).expose() == {"db": {"dsn": "kept"}}


Patch = Callable[[object], object]


@pytest.fixture(params=["patch", "kv2.patch", "async patch", "async kv2.patch"])
def patch(request: pytest.FixtureRequest, client: Client, baokit_server: DevServer) -> Patch:
    def call(changes: object) -> object:
        is_async = "async" in request.param
        caller = AsyncClient.from_env(baokit_server.env) if is_async else client
        result = caller.kv2("secret").patch("app", changes) if "kv2" in request.param else caller.patch(URI, changes)
        return asyncio.run(result) if is_async else result

    return call


class Camel(BaseModel, alias_generator=to_camel):
    api_key: str
    host_name: str = "localhost"


@pydantic.dataclasses.dataclass
class CamelData:
    api_key: str = Field(alias="apiKey")


@pytest.mark.parametrize(
    "changes",
    [
        Camel(apiKey="canary"),
        {"a": Camel(apiKey="canary")},
        {"a": [Camel(apiKey="canary")]},
        Open(a=[Camel(apiKey="canary")]),
        CamelData(apiKey="canary"),
        Open(a=CamelData(apiKey="canary")),
    ],
)
def test_patch_with_an_ignored_alias_fails(client: Client, patch: Patch, changes: object) -> None:
    client.write(URI, {"apiKey": "leaked"})
    for _ in range(2):
        with pytest.raises(BaokitError, match=r"INVALID_VALUE.*\.api_key.*serialize_by_alias.*stored keys") as raised:
            patch(changes)
    assert "canary" not in str(raised.value)
    assert client.read(URI).version == 1


def test_patch_ignores_the_alias_of_an_omitted_field(client: Client) -> None:
    class Partly(Update, alias_generator=to_camel):
        host_name: str = "localhost"

    client.write(URI, OLD)
    client.patch(URI, Partly(password="new"))
    assert client.read(URI).expose() == NEW


class Settings(BaseModel, validate_default=True):
    host: str = "localhost"
    folder: Path = "/tmp"
    token: SecretStr = "changeme"
    options: dict[str, list[int]] = {"ports": [1]}
    db: Update = Update(user="default")
    password: str = "changeme"


STORED = {"host": "db", "folder": "/srv", "token": "real", "options": {"ports": [2]}, "db": OLD, "password": "old"}


def test_patch_omits_unset_defaults(client: Client, patch: Patch) -> None:
    client.write(URI, STORED)
    patch(Settings(password="new"))
    assert client.read(URI).expose() == STORED | {"password": "new"}
    patch(Settings(host="localhost"))
    assert client.read(f"{URI}#host").expose() == "localhost"


@pytest.mark.parametrize("outer", [dict, Open, Holder, RootModel[dict[str, Settings]]])
def test_patch_omits_unset_defaults_of_nested_models(client: Client, outer: type) -> None:
    client.write(URI, {"db": STORED})
    client.patch(URI, outer(db=Settings(password="new")))
    assert client.read(URI).expose() == {"db": STORED | {"password": "new"}}


def test_patch_omits_unset_defaults_that_a_serializer_moved(client: Client) -> None:
    class Upper(BaseModel):
        host: str = "localhost"
        db: Settings

        @model_serializer(mode="wrap")
        def _upper(self, dump: SerializerFunctionWrapHandler) -> object:
            return {"app": {key.upper(): value for key, value in dump(self).items()}}

    client.write(URI, {"app": {"HOST": "db", "DB": STORED}})
    client.patch(URI, Upper(db=Settings(password="new")))
    assert client.read(URI).expose() == {"app": {"HOST": "db", "DB": STORED | {"password": "new"}}}


def test_patch_writes_what_a_validator_or_serializer_derives(client: Client) -> None:
    class Derived(BaseModel, validate_default=True):
        token: str = ""
        host: str = "localhost"
        port: int = 1
        _generate = field_validator("token")(lambda token: token or "generated")

        @model_serializer
        def _join(self) -> object:
            return {"token": self.token, "host": f"{self.host}:{self.port}"}

    client.write(URI, OLD)
    client.patch(URI, Derived(port=2))
    assert client.read(URI).expose() == OLD | {"token": "generated", "host": "localhost:2"}


@dataclass
class Data:
    user: str | None = None
    password: str | None = None


@pydantic.dataclasses.dataclass
class ValidatedData:
    user: str | None = Field(None)
    password: str | None = None


@dataclass
class DataHolder:
    db: Data = field(default_factory=Data)


@pytest.mark.parametrize("changes", [Settings(), Nested(), Data(), DataHolder(), {"db": Update()}, Open(db={"a": Data()})])
def test_patch_with_nothing_left_fails(client: Client, patch: Patch, changes: object) -> None:
    client.write(URI, {"db": "dsn"})
    with pytest.raises(BaokitError, match=r"INVALID_VALUE.*would change nothing"):
        patch(changes)
    assert client.read(URI).version == 1


def test_patch_omits_a_nested_model_with_nothing_left(client: Client) -> None:
    client.write(URI, {"db": "dsn"})
    client.patch(URI, {"db": Settings(), "empty": {}})
    assert client.read(URI).expose() == {"db": "dsn", "empty": {}}


@pytest.mark.parametrize("kind", [Data, ValidatedData])
def test_patch_omits_the_default_none_of_a_dataclass(client: Client, patch: Patch, kind: type) -> None:
    changes = kind(password="new")
    client.write(URI, OLD | {"a": OLD, "b": {"db": OLD}})
    patch(changes)
    patch({"a": changes, "b": Open(db=changes)})
    assert client.read(URI).expose() == NEW | {"a": NEW, "b": {"db": NEW}}


def test_patch_omits_the_default_none_of_a_dataclass_under_its_alias(client: Client) -> None:
    class Upper(BaseModel, alias_generator=str.upper, serialize_by_alias=True):
        db: Data

    client.write(URI, {"DB": {"USER": "app"}})
    client.patch(URI, Upper(DB=Data(password="new")))
    assert client.read(URI).expose() == {"DB": {"USER": "app", "PASSWORD": "new"}}


def test_none_that_is_not_the_default_removes_a_key(client: Client) -> None:
    @dataclass
    class Removal:
        user: str | None
        password: str | None = "default"

    client.write(URI, OLD | {"port": 1, "host": "db"})
    client.patch(URI, Removal(None, None))
    client.patch(URI, {"port": None})
    assert client.read(URI).expose() == {"host": "db"}


class Cat(BaseModel):
    kind: Literal["cat"] = "cat"
    lives: int = 7


class Owner(BaseModel):
    name: str = ""
    pet: Cat = Field(default_factory=Cat)
    other: Cat = Cat(lives=1)


@pytest.mark.parametrize("outer", [dict, Owner])
@pytest.mark.parametrize("fields", [{"lives": 9}, {}])
def test_patch_writes_a_discriminator(client: Client, outer: type, fields: dict[str, int]) -> None:
    client.write(URI, {"pet": {"kind": "dog"}})
    client.patch(URI, outer(name="new", pet=Cat(**fields)))
    assert client.read(URI).expose() == {"name": "new", "pet": {"kind": "cat", **fields}}


@pytest.mark.parametrize("changes", [Cat(), Owner()])
def test_patch_with_only_unset_discriminators_fails(client: Client, changes: object) -> None:
    client.write(URI, {"kind": "dog", "pet": {"kind": "dog"}})
    with pytest.raises(BaokitError, match="would change nothing"):
        client.patch(URI, changes)


def test_patch_omits_the_unchanged_parts_of_a_default(client: Client) -> None:
    class Defaults(BaseModel):
        model: Update = Update(user="default")
        data: Data = Data(user="default")
        items: dict[str, str] = {"user": "default"}
        deep: Nested = Nested(db=Update(user="default"))
        pet: Cat = Cat(lives=1)

    changes = Defaults()
    changes.model.password = changes.deep.db.password = SecretStr("new")
    changes.data.password = changes.items["password"] = "new"
    changes.pet.lives = 9
    client.write(URI, {"model": OLD, "data": OLD, "items": OLD, "deep": {"db": OLD}, "pet": {"kind": "dog"}})
    client.patch(URI, changes)
    pet = {"kind": "cat", "lives": 9}
    assert client.read(URI).expose() == {"model": NEW, "data": NEW, "items": NEW, "deep": {"db": NEW}, "pet": pet}


@dataclass
class Key:
    api_key: str


@dataclass
class AnnotatedKey:
    api_key: Annotated[str, Field(alias="apiKey")]


@dataclass
class QuotedKey:
    api_key: "Annotated[str, Field(alias='apiKey')]"  # noqa: UP037


@dataclass
class GeneratedKey:
    __pydantic_config__ = ConfigDict(alias_generator=to_camel)
    api_key: str


@dataclass
class GeneratedKeys:
    __pydantic_config__ = ConfigDict(alias_generator=to_camel)
    keys: list[Key]


class Choices(BaseModel):
    api_key: str = Field(validation_alias=AliasChoices("apiKey", "api_key"))


class ChoicesByAlias(Choices, serialize_by_alias=True):
    pass


class CamelHolder(BaseModel, alias_generator=to_camel):
    db: Key | None = None
    other: Any = None


@pytest.mark.parametrize(
    "changes",
    [
        Choices(api_key="canary"),
        ChoicesByAlias(api_key="canary"),
        CamelHolder(db=Key("canary")),
        AnnotatedKey("canary"),
        QuotedKey("canary"),
        GeneratedKey("canary"),
        GeneratedKeys([Key("canary")]),
        RootModel[dict[str, AnnotatedKey]]({"db": AnnotatedKey("canary")}),
    ],
)
def test_patch_that_a_preferred_alias_would_shadow_fails(client: Client, changes: object) -> None:
    client.write(URI, changes)
    with pytest.raises(BaokitError, match=r"INVALID_VALUE.*\.api_key.*serialize_by_alias") as raised:
        client.patch(URI, changes)
    assert "canary" not in str(raised.value)
    assert client.read(URI).version == 1


@pytest.mark.parametrize(("by_alias", "key"), [(True, "apiKey"), (False, "api_key")])
def test_advice_for_a_shadowed_field_works(client: Client, by_alias: bool, key: str) -> None:
    @dataclass
    class Own:
        __pydantic_config__ = ConfigDict(alias_generator=to_camel, serialize_by_alias=by_alias)
        api_key: str

    class Chosen(BaseModel, alias_generator=to_camel, serialize_by_alias=by_alias):
        api_key: str = Field(validation_alias=AliasChoices("apiKey", "api_key"), serialization_alias="apiKey")
        db: Key
        annotated: AnnotatedKey
        own: Own

    def stored(value: str) -> object:
        return {key: value, "db": {key: value}, "annotated": {key: value}, "own": {key: value}}

    client.write(URI, stored("old"))
    client.patch(URI, Chosen(api_key="new", db=Key("new"), annotated=AnnotatedKey("new"), own=Own("new")))
    assert client.read(URI).expose() == stored("new")


def test_patch_accepts_fields_that_no_alias_shadows(client: Client) -> None:
    class NameFirst(BaseModel):
        api_key: str = Field(validation_alias=AliasChoices("api_key", "API_KEY"))

    @dataclass
    class ByName:
        __pydantic_config__ = ConfigDict(serialize_by_alias=False)
        api_key: Annotated[str, Field(alias="apiKey")]

    client.write(URI, {"a": "old"})
    client.patch(URI, {"a": NameFirst(API_KEY="new"), "b": ByName("new"), "c": CamelHolder(other=Key("new"))})
    new = {"api_key": "new"}
    assert client.read(URI).expose() == {"a": new, "b": new, "c": {"other": new}}


def test_set_of_secrets_is_not_sent_as_asterisks(client: Client) -> None:
    class Keys(BaseModel):
        keys: set[SecretStr]

    with pytest.raises(TypeError, match="set"):
        client.request("POST", "secret/data/app", {"data": Keys(keys={SecretStr("one")})})
