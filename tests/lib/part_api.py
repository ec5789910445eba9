"""The suites that check the Secrets API with other software: identity providers and schemathesis."""

import os
import sys

import built
import keycloak_tenants
import servers
import tools
from children import ROOT, server
from ports import free_port
from report import Part

OPENAPI = ROOT / "tests" / "service" / "openapi"


def identity(part: Part) -> None:
    """the guide's calls with tokens from the npm package oidc-provider"""
    env = {"OIDC_PROVIDER": str(tools.oidc_provider())}
    built.test(part, "secrets-api".__eq__, "--ignored", "identity_provider_from_npm", env=env)


def keycloak(part: Part) -> None:
    """the guide's calls with tokens from Keycloak, on a real cluster; the tenant guard with Keycloak's mappers"""
    folder = tools.keycloak()
    built.test(part, "secrets-api".__eq__, "--ignored", "keycloak", env={"KEYCLOAK": str(folder)})
    if not part.pattern:
        with keycloak_tenants.issuer(folder) as issuer, servers.real_server() as openbao:
            keycloak_tenants.check(part, built.program("secrets-api"), issuer, openbao)


def hydra(part: Part) -> None:
    """the guide's calls with tokens from Ory Hydra, which takes several minutes to compile first"""
    built.test(part, "secrets-api".__eq__, "--ignored", "hydra", env={"HYDRA": str(tools.hydra())})


def openapi(part: Part) -> None:
    """the Secrets API against its OpenAPI description, with valid and invalid requests from schemathesis"""
    packages = tools.python_packages(OPENAPI / "requirements.txt")
    binary, address = built.program("secrets-api"), f"127.0.0.1:{free_port()}"
    schemathesis = [sys.executable, "-m", "schemathesis.cli", "--config-file", OPENAPI / "schemathesis.toml", "run"]
    # Only the deterministic boundary cases of each field. Random fuzzing has no natural end.
    words = [f"http://{address}/openapi.json", "--wait-for-schema", "30", "--phases", "coverage"]
    # In development, the description has the mounts, and the audit endpoint is served.
    env = {"BIND": address, "AUDIT_FILE": os.devnull, "ENVIRONMENT": "dev", "SECRETS_API_REQUIRE_AUTH": "false"}
    with server([built.program("baokit-devserver"), binary], env=env):
        part.check("schemathesis", [*schemathesis, *words], env={"PYTHONPATH": str(packages)}, cwd=binary.parent, timeout=300)
