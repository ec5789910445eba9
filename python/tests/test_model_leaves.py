"""pydantic models whose fields have types that JSON lacks."""

from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID

import pytest
from pydantic import BaseModel, Field, PostgresDsn, RootModel, SecretBytes, SecretStr, field_serializer

from baokit import BaokitError, Client

URI = "openbao+kv2://secret/app"
ID = UUID(int=1)
DAY = date(2030, 1, 2)


class Tier(Enum):
    GOLD = "gold"


class Key(BaseModel):
    token: SecretStr = SecretStr("canary")
    expires: datetime = datetime(2030, 1, 2, 3, 4, tzinfo=UTC)
    note: str | None = None


class Account(BaseModel):
    id: UUID = ID
    tier: Tier = Tier.GOLD
    dsn: PostgresDsn = PostgresDsn("postgres://app:canary@db/app")
    limit: Decimal = Decimal("1.10")
    scopes: frozenset[str] = frozenset(["read"])
    keys: tuple[Key, ...] = (Key(),)
    by_id: dict[UUID, Key] = Field(default_factory=lambda: {ID: Key()})


class Anything(BaseModel):
    day: date = DAY
    value: Any


def test_leaves_have_their_json_form_and_secrets_their_value(client: Client) -> None:
    client.write(URI, Account())
    key = {"token": "canary", "expires": "2030-01-02T03:04:00Z", "note": None}
    stored = client.read(URI).expose()
    assert stored == Account().model_dump(mode="json") | {"keys": [key], "by_id": {str(ID): key}}
    assert Account.model_validate(stored) == Account()


def test_config_and_json_serializers_apply(client: Client) -> None:
    class Custom(BaseModel, ser_json_bytes="base64", ser_json_timedelta="float"):
        salt: bytes = b"\xff\x00\x01"
        ttl: timedelta = timedelta(minutes=1)
        day: date = DAY

        @field_serializer("day", when_used="json")
        def year(self, day: date) -> int:
            return day.year

    client.write(URI, Custom())
    assert client.read(URI).expose() == {"salt": "_wAB", "ttl": 60, "day": 2030}


def test_patch_converts_leaves_and_keeps_unset_keys(client: Client) -> None:
    client.write(URI, {"note": "kept"})
    client.patch(URI, Key(token=Key().token, expires=Key().expires))
    assert client.read(URI).expose() == {"token": "canary", "expires": "2030-01-02T03:04:00Z", "note": "kept"}


def test_root_model_can_be_a_leaf(client: Client) -> None:
    client.write(f"{URI}#day", RootModel[date](DAY))
    assert client.read(URI).expose() == {"day": "2030-01-02"}


def test_model_may_hold_a_secret_that_was_read(client: Client) -> None:
    client.write(f"{URI}#token", "canary")
    client.write(URI, Anything(value=client.read(f"{URI}#token")))
    assert client.read(URI).expose() == {"day": "2030-01-02", "value": "canary"}


@pytest.mark.parametrize(
    "value",
    [
        pytest.param(object(), id="object"),
        pytest.param({object()}, id="set of objects"),
        pytest.param(b"canary\xff", id="not UTF-8"),
        pytest.param(SecretBytes(b"canary"), id="SecretBytes"),
        pytest.param({SecretStr("canary")}, id="set of secrets"),
        pytest.param({("app", SecretStr("canary"))}, id="set with nested secrets"),
        pytest.param({SecretStr("canary"): 1}, id="secret key"),
        pytest.param({1: 1, "1": 2}, id="colliding keys"),
    ],
)
def test_leaf_without_a_faithful_json_form_is_refused(client: Client, value: object) -> None:
    with pytest.raises(TypeError) as raised:
        client.write(URI, Anything(value=value))
    assert vars(raised.value)["code"] == "INVALID_VALUE"
    assert "canary" not in f"{raised.value} {raised.value.__context__}"
    assert not list(client.list("openbao+kv2://secret/"))


def test_json_dump_with_a_masked_secret_is_refused(client: Client) -> None:
    client.write(URI, Key())
    for call in (client.write, client.patch, client.rotate):
        with pytest.raises(BaokitError, match="INVALID_VALUE"):
            call(URI, Key().model_dump(mode="json"))
    assert client.read(f"{URI}#token").expose() == "canary"
