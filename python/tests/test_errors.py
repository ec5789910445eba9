"""The exception classes come from core's table, each code in its family's class."""

import copy
import pickle

import pytest

import baokit
from baokit import BaokitError, Client


def test_every_family_has_a_class():
    families = {row["family"] for row in baokit.ERROR_CODES.values()}
    classes = {kind for kind in vars(baokit).values() if isinstance(kind, type) and issubclass(kind, BaokitError)}
    assert {kind.__name__ for kind in classes} == {
        "BaokitError", "CallerError", "PolicyError", "ServerError", "TransportError", "InternalError",
    }
    assert len(classes) == len(families) + 1
    for row in baokit.ERROR_CODES.values():
        assert set(row) == {"family", "http_status", "retryable", "advice"}


def test_an_error_says_what_the_table_says(client):
    with pytest.raises(BaokitError) as caught:
        client.read("openbao+kv2://secret/nothing")
    error, row = caught.value, baokit.ERROR_CODES["SECRET_NOT_FOUND"]
    assert type(error) is baokit.CallerError
    assert {key: getattr(error, key) for key in row} == row
    assert (error.code, error.subject) == ("SECRET_NOT_FOUND", "openbao+kv2://secret/nothing")
    assert (error.node, error.tries) == (client.settings["nodes"][0], 1)


def test_errors_cross_processes_and_can_be_copied(client):
    with pytest.raises(BaokitError) as caught:
        client.read("openbao+kv2://secret/nothing")
    for other in (pickle.loads(pickle.dumps(caught.value)), copy.copy(caught.value), copy.deepcopy(caught.value)):
        assert (type(other), vars(other), str(other)) == (type(caught.value), vars(caught.value), str(caught.value))


def test_errors_that_python_code_makes_have_empty_fields():
    assert (BaokitError("x").code, baokit.CallerError("x").node) == (None, None)


def test_describing_settings_reads_no_files():
    env = {"OPENBAO_URL": "https://host:8200", "OPENBAO_TOKEN": "t", "OPENBAO_CACERT": "/nowhere/ca.pem"}
    assert Client.describe_settings(env)["ca"] == "/nowhere/ca.pem"
    with pytest.raises(baokit.CallerError) as caught:
        Client.from_env(env)
    assert caught.value.code == "INVALID_SETTING"


def test_rejected_request_names_the_method_with_the_reason(client):
    with pytest.raises(BaokitError, match=r"REQUEST_REJECTED.*server_messages\(\)") as caught:
        client.request("POST", "sys/mounts/secret", {"type": "kv"})
    assert caught.value.server_messages()


def test_existing_destination_names_the_option(client):
    source, destination = "openbao+kv2://secret/source", "openbao+kv2://secret/destination"
    for uri in (source, destination):
        client.write(uri, {"key": uri})
    with pytest.raises(BaokitError, match="set overwrite") as caught:
        client.copy(source, destination)
    assert "repeat the change" not in str(caught.value)
    assert client.copy(source, destination, overwrite=True).new_version == 2


def test_list_names_a_missing_token_file(baokit_server):
    with Client(url=baokit_server.url, token_file="/missing/token", allowed_mounts=["secret"]) as client:
        with pytest.raises(BaokitError, match="/missing/token"):
            list(client.list("openbao+kv2://secret/app/"))
