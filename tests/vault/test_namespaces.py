"""Vault Community ignores namespaces, so the service refuses a tenant that relies on one."""

import os
import subprocess

import pytest
from vault_harness import PATIENCE, Server, listening, server


def check(url: str, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [os.environ["BAOKIT_SECRETS_API"], "--check"]
    return subprocess.run(command, env=settings(url) | variables, capture_output=True, text=True, timeout=PATIENCE)


def settings(url: str) -> dict[str, str]:
    client = {"OPENBAO_URL": url, "OPENBAO_TOKEN": "root", "OPENBAO_NAMESPACE": "acme", "TENANT_ALLOWED_MOUNTS": "secret"}
    return client | {"TENANT_ID": "acme", "SECRETS_API_REQUIRE_AUTH": "false"}


def test_tenant_with_a_namespace_is_refused(vault: Server) -> None:
    done = check(vault.url)
    assert done.returncode != 0
    assert "ignores namespaces" in done.stdout + done.stderr
    vault.call("POST", "secret/data/shared", data={"token": "globex"})
    service = os.environ["BAOKIT_SECRETS_API"]
    with listening(lambda port: ["env", f"BIND=127.0.0.1:{port}", service], **settings(vault.url)) as port:
        status, body = Server(f"http://127.0.0.1:{port}").send("GET", "/api/secrets/value?uri=openbao%2Bkv2://secret/shared")
    assert (status, body["code"]) == (500, "INVALID_SETTING")


@pytest.mark.parametrize("variables", [{"OPENBAO_NAMESPACE": ""}, {"TENANT_ID": "dev"}])
def test_service_that_relies_on_no_namespace_passes(vault: Server, variables: dict[str, str]) -> None:
    assert check(vault.url, **variables).returncode == 0


def test_openbao_passes() -> None:
    with server("openbao") as openbao:
        openbao.call("POST", "sys/namespaces/acme", custom_metadata={})
        openbao.call("POST", "acme/sys/mounts/secret", type="kv", options={"version": "2"})
        done = check(openbao.url)
    assert done.returncode == 0
    assert "namespaces" in done.stdout
