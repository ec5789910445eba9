"""The schemes openbao+kv1 and openbao+lease."""

from collections.abc import Iterator
from typing import Annotated

import pytest
from pydantic_settings import BaseSettings

from baokit import BaokitError, Client
from baokit.pydantic import FromUri, SecretsSource
from baokit.testing import DevServer

URI = "openbao+kv1://legacy/app/db"


@pytest.fixture
def client(baokit_server: DevServer) -> Iterator[Client]:
    with Client.from_env(baokit_server.env, allowed_mounts=["secret", "openbao+kv1:legacy", "openbao+lease:queue"]) as client:
        client.request("POST", "sys/mounts/legacy", {"type": "kv"})
        client.request("POST", "legacy/app/db", {"password": "old"})
        yield client


def test_kv1_can_be_read_listed_and_copied_but_not_changed(client: Client) -> None:
    secret = client.read(f"{URI}#password")
    assert (secret.expose_str(), secret.version) == ("old", 0)
    assert list(client.list("openbao+kv1://legacy/app/")) == ["db"]
    assert client.copy(URI, "openbao+kv2://secret/db").new_version == 1
    source, copy, missing = client.read_many([URI, "openbao+kv2://secret/db", f"{URI}#typo"])
    assert (source.expose(), copy.expose(), missing.code) == ({"password": "old"}, {"password": "old"}, "FRAGMENT_NOT_FOUND")
    with pytest.raises(BaokitError, match="UNSUPPORTED_ENGINE"):
        client.write(URI, {})


def test_pydantic_binds_kv1(client: Client) -> None:
    class Settings(BaseSettings, hide_input_in_errors=True):
        password: Annotated[str, FromUri(f"{URI}#password")]
        other: Annotated[str, FromUri(f"{URI}-missing#key", optional=True)] = "default"

    assert SecretsSource(Settings, client)() == {"password": "old"}


def test_lease_scheme_works_with_lease_and_keep(client: Client) -> None:
    client.request("POST", "sys/mounts/queue", {"type": "database"})
    client.request("POST", "queue/roles/app", {"default_ttl": 3600})
    uri = "openbao+lease://queue/app"
    lease_id = client.lease(uri).lease_id
    assert client.renew_lease(uri, lease_id).lease_id == lease_id
    client.revoke_lease(uri, lease_id)
    with client.keep(uri) as kept:
        assert sorted(kept.current().value.expose()) == ["password", "username"]
