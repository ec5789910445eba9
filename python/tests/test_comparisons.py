"""`if`, `==`, `!=` and `hash` on secrets give the result for their values."""

from collections import UserDict, UserString, defaultdict
from collections.abc import Hashable
from decimal import Decimal
from unittest import mock

import pytest

from baokit import Client, Secret

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")

URI = "openbao+kv2://secret/app"
SCALARS: list[object] = [None, False, True, 0, 1, 1.5, -1, 2**53, "", "0", "false", "old", "olé", "older"]
LISTS: list[object] = [[], [1], [True], ["old"], ["old", "new"], ["new", "old"], [[]]]
DICTS: list[object] = [{}, {"a": "old"}, {"a": "new"}, {"b": "old"}, {"a": "old", "b": None}, {"a": {"b": ["old"]}}]
VALUES = SCALARS + LISTS + DICTS


@pytest.fixture
def secrets(client: Client) -> list[Secret]:
    client.write(URI, {str(index): value for index, value in enumerate(VALUES)})
    return [client.read(f"{URI}#{index}") for index in range(len(VALUES))]


def test_secret_is_as_true_as_its_value(secrets: list[Secret]) -> None:
    assert [bool(secret) for secret in secrets] == [bool(value) for value in VALUES]


def test_secret_compares_as_its_value(secrets: list[Secret]) -> None:
    others = [b"old", "\ud800", ("old",), {1: "old"}, 1.0, Decimal("1.5"), float("nan"), 2**70, object(), str]
    others += [UserString("old"), UserDict(a="old"), mock.ANY, [mock.ANY], {"a": mock.ANY}]
    for secret, value in zip(secrets, VALUES, strict=True):
        for other in VALUES + others:
            expected = (value == other, other == value, value != other, other != value)
            assert (secret == other, other == secret, secret != other, other != secret) == expected, (value, other)


def test_two_secrets_compare_as_their_values(client: Client, secrets: list[Secret]) -> None:
    for secret, value in zip(secrets, VALUES, strict=True):
        assert [secret == other for other in secrets] == [value == other for other in VALUES], value
        assert all(hash(secret) == hash(other) for other in secrets if secret == other), value
    client.write(URI, {"copy": "old"})
    assert client.read(URI) == {"copy": secrets[VALUES.index("old")]}


def test_hash_agrees_with_the_value(secrets: list[Secret]) -> None:
    for secret, value in zip(secrets, VALUES, strict=True):
        assert secret in {secret}
        if isinstance(value, Hashable):
            assert secret in {value}


def test_comparison_neither_changes_nor_informs_the_other_object(client: Client) -> None:
    client.write(URI, {"token": "canary"})
    mapping = defaultdict(str, other="canary")
    assert client.read(URI) != mapping
    assert list(mapping) == ["other"]
    recorder = mock.MagicMock()
    assert client.read(f"{URI}#token") != recorder
    assert "canary" not in str(recorder.mock_calls)
