"""`resolve_references`: the cases shared with JavaScript, on a real server, and what only Python has.

The cases for all resolvers also run in pydantic's source.
"""

import copy
import json
import logging
import os
import re
import subprocess
import sys
from collections import ChainMap, UserDict, UserList, deque, namedtuple
from collections.abc import Callable, Iterator
from pathlib import Path
from types import MappingProxyType, SimpleNamespace
from typing import Annotated, Any
from unittest import mock

import pytest
from conftest import _started
from pydantic import create_model
from pydantic_settings import BaseSettings, SettingsError

from baokit import BaokitError, Client, resolve_references
from baokit.pydantic import FromUri, SecretsSource
from baokit.testing import DevServer

VECTORS = Path(__file__).parents[2] / "tests/vectors"
SHARED = json.loads((VECTORS / "references.json").read_bytes())
RESOLVERS = json.loads((VECTORS / "resolvers.json").read_bytes())
TOKEN = "openbao+kv2://secret/app#token"


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    """A server of its own, since other tests write to the shared one."""
    with _started("2.7.2") as url, Client(url=url, token="root") as root:
        for method, path, body in SHARED["setup"]:
            root.request(method, path, body)
        yield url


@pytest.fixture
def client(url: str) -> Iterator[Client]:
    with Client(url=url, token="root", allowed_mounts=SHARED["mounts"]) as client:
        yield client


@pytest.mark.parametrize("case", SHARED["cases"], ids=lambda case: case["name"])
def test_shared_case(case: dict[str, Any], url: str, caplog: pytest.LogCaptureFixture) -> None:
    is_environment = case.get("environment")
    settings = os.environ if is_environment else copy.deepcopy(case["settings"])
    with (
        Client(url=url, token="root", allowed_mounts=SHARED["mounts"], namespace=case.get("namespace")) as client,
        mock.patch.dict(os.environ, case["settings"] if is_environment else {}),
        caplog.at_level(logging.DEBUG, "baokit"),
    ):
        if "code" in case:
            with pytest.raises(BaokitError) as caught:
                resolve_references(settings, client=client)
            message = str(caught.value)
            assert caught.value.code == case["code"]
            assert sorted(", ".join(re.findall(r"^can't resolve (.+?): ", message, re.MULTILINE)).split(", ")) == case["failing"]
            assert all(text in message for text in case.get("says", [])) and "canary" not in message
        else:
            assert resolve_references(settings, client=client, literal=case.get("literal", [])) is settings
        after = {key: settings[key] for key in case["settings"] if key in settings}
    assert json.dumps(after) == json.dumps(case.get("resolved", case["settings"]))
    warned = [it.getMessage().split()[0] for it in caplog.records if it.levelno > logging.DEBUG]
    assert sorted(warned) == sorted(case.get("warnings", []))
    assert "canary" not in caplog.text
    if "requests" in case:
        assert len(re.findall(r'target="/v1/(?!auth/token|sys/health)', caplog.text)) == case["requests"]


def from_dict(client: Client, uri: str, optional: bool) -> object:
    return resolve_references({"key": f"optional:{uri}" if optional else uri}, client=client)


def from_pydantic(client: Client, uri: str, optional: bool) -> object:
    class Base(BaseSettings, hide_input_in_errors=True):
        pass

    field = Annotated[str, FromUri(uri, optional=optional)]
    return SecretsSource(create_model("Settings", __base__=Base, key=(field, "default")), client)()


@pytest.mark.parametrize("resolve", [from_dict, from_pydantic])
@pytest.mark.parametrize("case", RESOLVERS["cases"], ids=lambda case: case["name"])
def test_resolver_case(
    case: dict[str, Any], resolve: Callable[..., object], client: Client, caplog: pytest.LogCaptureFixture
) -> None:
    arguments = client, case["uri"], case.get("optional", False)
    if "code" in case:
        with pytest.raises((BaokitError, SettingsError)) as caught:
            resolve(*arguments)
        assert caught.value.__cause__.code == case["code"] and case.get("says", "") in str(caught.value)
    else:
        assert resolve(*arguments) == ({"key": case["value"]} if "value" in case else {})
    assert not caplog.messages


@pytest.mark.parametrize("uri", ['"openbao+kv2://secret/app#token"', "vault+kv2://secret/app#token", "secret/app#token"])
def test_broken_binding_fails_before_any_request(uri: str, baokit_server: DevServer) -> None:
    with Client.from_env(baokit_server.env) as client, pytest.raises(SettingsError, match=r"INVALID_URI.*broken"):
        from_pydantic(client, uri, True)
    assert not baokit_server.requests


DERIVED = [
    f"Bearer {TOKEN}",
    f"Bearer {TOKEN}".encode(),
    bytearray(b"\xff " + TOKEN.encode()),
    deque([TOKEN]),
    ChainMap({"key": TOKEN}),
    UserDict(key=TOKEN),
    UserList([TOKEN]),
    MappingProxyType({"key": TOKEN}),
    SimpleNamespace(key=TOKEN),
]


@pytest.mark.parametrize("value", DERIVED, ids=lambda value: type(value).__name__)
def test_derived_setting_warns_without_its_value(value: object, caplog: pytest.LogCaptureFixture) -> None:
    assert resolve_references({"A": {"B": value}, "C": value}, literal=["C"])["A"]["B"] is value
    (message,) = caplog.messages
    assert message.startswith("A.B ") and "derive it afterwards" in message and "secret/app" not in message


@pytest.mark.parametrize("value", [TOKEN.encode(), bytearray(TOKEN.encode()), f"amqp://app:{TOKEN}@mq/".encode()])
def test_encoded_reference_is_refused(value: object) -> None:
    with pytest.raises(BaokitError, match=r"A\.B.*converted to bytes") as caught:
        resolve_references({"A": {"B": value}})
    assert caught.value.code == "INVALID_URI"
    assert resolve_references({"C": value}, literal=["C"])["C"] is value


def test_other_values_do_not_warn(client: Client, caplog: pytest.LogCaptureFixture) -> None:
    resolved, cycle = {"key": TOKEN}, deque([b"\xff"])
    cycle.append(cycle)
    settings = {"__doc__": "{{" + TOKEN, "VIEW": deque([resolved]), "A": resolved, "B": cycle, "\udcff": "%20\udcff"}
    assert resolve_references(settings, client=client)["VIEW"][0] == {"key": "canary"}
    assert caplog.messages == []


def test_credential_of_a_backend_subclass_passes(client: Client) -> None:
    databases = {
        "dynamic": {"ENGINE": "mysite.backend", "CREDENTIAL": "openbao+database://database/app"},
        "stored": {"ENGINE": "mysite.backend", "CREDENTIAL": "openbao+kv2://secret/app", "OWNER_ROLE": None},
    }
    assert resolve_references(copy.deepcopy(databases), client=client) == databases
    assert resolve_references({"ENGINE": "other.backend", "CREDENTIAL": TOKEN}, client=client)["CREDENTIAL"] == "canary"


def test_tuples_are_rebuilt_and_cycles_end(client: Client) -> None:
    shared = (f"optional:{TOKEN}-typo", (TOKEN, [TOKEN]))
    settings = {"A": [f"optional:{TOKEN}-typo", shared], "B": shared}
    settings["SELF"] = settings
    resolve_references(settings, client=client)
    assert settings["A"] == [settings["B"]] == [(("canary", ["canary"]),)]


Login = namedtuple("Login", "user password", defaults=["default"])
CONTAINERS: dict[str, Callable[[object], object]] = {
    "frozendict": lambda it: frozendict(key=it, other=1),
    "set": lambda it: {it, 1},
    "frozenset": lambda it: frozenset([("user", it)]),
    "named tuple": lambda it: Login("app", it),
    "nested": lambda it: (frozendict(a=Login([{it}], {frozendict(b=it)})),),
}


@pytest.mark.parametrize("kind", CONTAINERS)
def test_reference_in_another_container_is_resolved(kind: str, client: Client, caplog: pytest.LogCaptureFixture) -> None:
    expected = CONTAINERS[kind]("canary")
    unchanged = CONTAINERS[kind]("text")
    settings = resolve_references({"A": CONTAINERS[kind](TOKEN), "B": unchanged}, client=client)
    assert settings["A"] == expected and type(settings["A"]) is type(expected)
    assert settings["B"] is unchanged and not caplog.messages


def test_missing_optional_reference_leaves_a_named_tuple_its_fields(client: Client) -> None:
    missing = f"optional:{TOKEN}-typo"
    settings = {"A": Login(missing, missing), "B": {missing, 1}, "C": frozendict(key=missing), "D": Login(TOKEN, TOKEN)}
    resolve_references(settings, client=client, literal=["D.user"])
    assert settings == {"A": (None, "default"), "B": {1}, "C": {}, "D": (TOKEN, "canary")}


@pytest.mark.parametrize("item", ["openbao+kv2://secret/app", ("openbao+kv2://secret/app",)])
def test_object_in_a_set_fails_and_changes_nothing(item: object, client: Client) -> None:
    settings = {"A": {item}, "B": TOKEN}
    with pytest.raises(BaokitError, match=r"can't resolve A\.0.*WRONG_TYPE.*set"):
        resolve_references(settings, client=client)
    assert settings == {"A": {item}, "B": TOKEN}


def test_lazy_objects_are_not_evaluated() -> None:
    class Lazy:
        __class__ = property(lambda _: pytest.fail("evaluated"))

    resolve_references({"ENGINE": Lazy()})


def test_module_globals_are_resolved_without_django(baokit_server: DevServer) -> None:
    with Client.from_env(baokit_server.env) as client:
        client.write("openbao+kv2://secret/app", {"token": "value"})
    program = f"import baokit, sys; KEY = {TOKEN!r}; baokit.resolve_references(globals()); print(KEY, 'django' in sys.modules)"
    output = subprocess.check_output([sys.executable, "-c", program], env=os.environ | baokit_server.env, timeout=60)
    assert output.split() == [b"value", b"False"]


def test_client_settings_are_needed_only_for_references() -> None:
    with mock.patch.dict(os.environ, {"OPENBAO_URL": "not a URL"}):
        assert resolve_references({"A": "text"}) == {"A": "text"}
        with pytest.raises(BaokitError, match=r"^can't resolve A, B: \w+_SETTING"):
            resolve_references({"A": TOKEN, "B": f"optional:{TOKEN}"})


@pytest.mark.parametrize(("settings", "options"), [(MappingProxyType({}), {}), ({}, {"client": "x"}), ({}, {"literal": "A"})])
def test_wrong_arguments_are_rejected(settings: dict[str, str], options: dict[str, Any]) -> None:
    with pytest.raises(TypeError, match="must be"):
        resolve_references(settings, **options)


def test_depth_is_limited() -> None:
    with pytest.raises(ValueError, match="64 levels"):
        resolve_references({"A": json.loads("[" * 70 + "]" * 70)})


def test_error_of_many_failed_references_stays_short(client: Client) -> None:
    settings = {f"KEY_{index}": f"openbao+kv2://secret/missing/{index % 300}#a" for index in range(900)}
    with pytest.raises(BaokitError) as raised:
        resolve_references(settings, client=client)
    assert str(raised.value).splitlines()[20:] == ["840 more references failed"]
