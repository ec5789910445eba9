"""The pydantic-settings source."""

from typing import Annotated

import pytest
from pydantic import AliasChoices, BaseModel, Field, SecretStr, ValidationError
from pydantic_settings import BaseSettings, PydanticBaseSettingsSource, SettingsError

from baokit import Client
from baokit.pydantic import FromUri, SecretsSource
from baokit.testing import DevServer

DB = "openbao+kv2://secret/db"
Source = PydanticBaseSettingsSource


class Base(BaseSettings, hide_input_in_errors=True):
    @classmethod
    def settings_customise_sources(
        cls, settings_cls: type[BaseSettings], init_settings: Source, env_settings: Source, **_: Source
    ) -> tuple[Source, ...]:
        return init_settings, env_settings, SecretsSource(settings_cls)


class Login(BaseModel):
    password: Annotated[SecretStr, FromUri(f"{DB}#password")]


@pytest.fixture
def server(baokit_server: DevServer, client: Client, monkeypatch: pytest.MonkeyPatch) -> DevServer:
    client.write(DB, {"password": "canary", "port": "5432"})
    for name, value in baokit_server.env.items():
        monkeypatch.setenv(name, value)
    return baokit_server


def test_fields_of_one_secret_share_a_request(server: DevServer) -> None:
    class Settings(Base):
        password: Annotated[SecretStr, FromUri(f"{DB}#password"), Field(alias="db_password")]
        port: Annotated[int | None, FromUri(f"{DB}#port"), Field(validation_alias=AliasChoices("db_port", "p"))] = None
        whole: Annotated[dict[str, str], FromUri(DB)]
        unbound: int = 1

    before = len(server.requests)
    settings = Settings()
    assert (settings.password.get_secret_value(), settings.port, settings.whole["port"]) == ("canary", 5432, "5432")
    assert len(server.requests) == before + 1


def test_overridden_fields_need_no_client(monkeypatch: pytest.MonkeyPatch) -> None:
    class Settings(Base):
        password: Annotated[str, FromUri(f"{DB}#password"), Field(alias="DB_PASSWORD")]
        port: Annotated[int, FromUri(f"{DB}#port")]

    monkeypatch.setenv("DB_PASSWORD", "local")
    assert Settings(port=1).model_dump() == {"password": "local", "port": 1}


def test_given_client_stays_open(client: Client) -> None:
    class Settings(Base):
        port: Annotated[int, FromUri(f"{DB}#port")]

    client.write(DB, {"port": 1})
    assert SecretsSource(Settings, client)() == {"port": 1}
    assert client.read(DB).version == 1


@pytest.mark.usefixtures("server")
def test_read_errors_name_each_field() -> None:
    class Settings(Base):
        password: Annotated[str, FromUri(f"{DB}#password")]
        typo: Annotated[str, FromUri(f"{DB}#pasword")] = "default"
        foreign: Annotated[str, FromUri("openbao+kv2://other/db")]

    with pytest.raises(SettingsError, match=r"Settings\.typo: .*\n.*Settings\.foreign: TENANT") as raised:
        Settings()
    assert "canary" not in str(raised.value)
    assert raised.value.__cause__.family == "caller"


@pytest.mark.usefixtures("server")
def test_validation_errors_hide_the_values() -> None:
    class Settings(Base):
        number: Annotated[int, FromUri(f"{DB}#password")]
        not_set_anywhere: str

    class Revealing(Settings, hide_input_in_errors=False):
        pass

    with pytest.raises(ValidationError, match="number") as raised:
        Settings()
    assert "canary" not in f"{raised.value} {raised.value!r}"
    with pytest.raises(SettingsError, match="hide_input_in_errors"):
        Revealing()


def test_binding_inside_a_type_is_rejected() -> None:
    class Optional(Base):
        password: Annotated[str, FromUri(f"{DB}#password")] | None = None

    class Nested(Base):
        login: Login | None = None

    for settings in (Optional, Nested):
        with pytest.raises(SettingsError, match="annotate the whole field"):
            settings()
