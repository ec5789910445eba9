"""A real OpenBao with the namespaces acme and globex. Both have the mount `secret`, and a secret with the same name."""

import logging
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from entry_points import OPEN, SECRET, USERS, EntryPoints, Env
from identity import IdentityServer

from baokit import Client
from baokit.crudservice import set_shared_client

LAUNCHER = os.environ.get("BAOKIT_OPENBAO", Path(__file__).parents[2] / "target" / "debug" / "baokit-openbao")


@pytest.fixture(scope="session")
def openbao() -> Iterator[str]:
    with subprocess.Popen([LAUNCHER], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as child:
        url = child.stdout.readline().split()[-1]
        for tenant, user in USERS.items():
            with Client(url=url, token="root") as root:
                root.request("POST", f"sys/namespaces/{tenant}", {})
            with Client(url=url, token="root", namespace=tenant, allowed_mounts=["secret"]) as client:
                for mount in ("secret", "pep"):
                    client.request("POST", f"sys/mounts/{mount}", {"type": "kv", "options": {"version": "2"}})
                client.write(SECRET, tenant)
                client.kv2("secret").patch_metadata("app", custom_metadata={"owner": user})
        yield url


@pytest.fixture
def identity() -> Iterator[IdentityServer]:
    with IdentityServer() as server:
        yield server


@pytest.fixture
def entry_points(identity: IdentityServer, tmp_path: Path, caplog: pytest.LogCaptureFixture) -> Iterator[EntryPoints]:
    with EntryPoints(identity, tmp_path, caplog) as created:
        yield created


@pytest.fixture
def clients(openbao: str) -> dict[str, Env]:
    """The variables of each tenant's client. They serve anyone, unless `checks` is added."""
    common = OPEN | {"OPENBAO_URL": openbao, "OPENBAO_TOKEN": "root", "TENANT_ALLOWED_MOUNTS": "secret"}
    return {tenant: common | {"TENANT_ID": tenant, "OPENBAO_NAMESPACE": tenant} for tenant in USERS}


@pytest.fixture
def checks(identity: IdentityServer) -> Env:
    """The variables that enable authentication, scopes and the PDP."""
    return {
        "SECRETS_API_REQUIRE_AUTH": "true",
        "OIDC_ISSUER": identity.url,
        "SECRETS_ENFORCE_SCOPES": "true",
        "ENABLE_AUTHORIZATION": "true",
        "PDP_URL": identity.url,
        "TENANT_SALT": "0123456789abcdef",
    }


@pytest.fixture(autouse=True)
def clean_process(caplog: pytest.LogCaptureFixture) -> Iterator[None]:
    caplog.set_level(logging.INFO, "baokit.audit")
    original = dict(os.environ)
    for name in original:
        if name.startswith(("OPENBAO_", "BAO_", "VAULT_", "TENANT_")):
            del os.environ[name]
    yield
    os.environ.clear()
    os.environ.update(original)
    set_shared_client(None)
