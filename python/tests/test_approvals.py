"""Requests that a control group defers, on a real server: through the client, hvac and `baokit.crudservice`."""

import asyncio
import pickle
from collections.abc import Iterator
from types import SimpleNamespace

import hvac
import pytest

from baokit import BaokitError, Client, PolicyError, crudservice
from baokit.hvac import Adapter

URI = "openbao+kv2://secret/py-guarded"
POLICIES = {
    "py-approver": 'path "sys/control-group/*" { capabilities = ["update"] }',
    "py-requester": """path "secret/data/py-guarded" {
        capabilities = ["read"]
        control_group = {
            ttl = "1h"
            factor "ops" {
                controlled_capabilities = ["read"]
                identity {
                    group_names = ["py-ops"]
                    approvals   = 1
                }
            }
        }
    }""",
}


@pytest.fixture(scope="module")
def tokens(real_server: str) -> Iterator[SimpleNamespace]:
    with Client(url=real_server, token="root", allowed_mounts=["secret"]) as root:
        root.write(URI, {"key": "canary"})
        root.sys.enable_auth("py-users", "userpass")

        def log_in(name: str) -> dict[str, str]:
            root.sys.put_policy(name, POLICIES[name])
            root.request("POST", f"auth/py-users/users/{name}", {"password": "password", "token_policies": name})
            return root.send("POST", f"auth/py-users/login/{name}", body={"password": "password"}, token="").expose()["auth"]

        approver, requester = map(log_in, POLICIES)
        root.request("POST", "identity/group", {"name": "py-ops", "member_entity_ids": [approver["entity_id"]]})
        yield SimpleNamespace(approver=approver["client_token"], requester=requester["client_token"])
        root.sys.disable_auth("py-users")


def test_deferred_read_completes_after_its_approval(real_server: str, tokens: SimpleNamespace) -> None:
    with Client(url=real_server, token=tokens.requester, allowed_mounts=["secret"]) as client:
        with pytest.raises(PolicyError, match="APPROVAL_REQUIRED") as raised:
            client.read(URI)
        error, approval = raised.value, raised.value.approval
        assert (approval.ttl, approval.creation_path, error.tries) == (3600, "secret/data/py-guarded", 1)
        assert approval.token.expose_str() not in f"{error} {error!r} {vars(error)} {approval} {pickle.dumps(error)}"
        assert pickle.loads(pickle.dumps(error)).approval is None
        client.send("POST", "sys/control-group/authorize", body={"accessor": approval.accessor}, token=tokens.approver)
        assert client.sys.unwrap(approval.token).expose()["data"]["data"] == {"key": "canary"}


def test_other_errors_have_no_approval(client: Client) -> None:
    with pytest.raises(BaokitError, match="SECRET_NOT_FOUND") as raised:
        client.read(URI)
    assert (raised.value.approval, BaokitError().approval) == (None, None)


def test_hvac_gets_the_raw_response(real_server: str, tokens: SimpleNamespace) -> None:
    response = hvac.Client(url=real_server, token=tokens.requester, adapter=Adapter).read("secret/data/py-guarded")
    assert (response["data"], response["wrap_info"]["ttl"]) == (None, 3600)


def test_crudservice_reports_no_authentication_error(
    real_server: str, tokens: SimpleNamespace, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest
) -> None:
    for name, value in {"VAULT_URL": real_server, "VAULT_TOKEN": tokens.requester, "TENANT_ALLOWED_MOUNTS": "secret"}.items():
        monkeypatch.setenv(name, value)
    request.addfinalizer(lambda: crudservice.set_shared_client(None))
    with pytest.raises(BaokitError, match="APPROVAL_REQUIRED") as raised:
        asyncio.run(crudservice.VaultService().get_credentials(URI))
    assert type(raised.value) is crudservice.VaultOperationError
    assert raised.value.approval.accessor in str(raised.value)
