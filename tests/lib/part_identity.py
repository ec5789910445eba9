"""The `identity` and `hydra` suites: access tokens from real identity providers."""

from __future__ import annotations

from typing import TYPE_CHECKING

import built
import part_uniffi
import tools
from children import ROOT

if TYPE_CHECKING:
    from report import Part


def identity(part: Part) -> None:
    """the guide's calls with tokens from Keycloak and from the npm package oidc-provider"""
    tools.system_package("curl", "curl")
    tools.system_package("mvn", "maven")
    tools.haproxy()
    part_uniffi._require_java()
    if part.check("tests/openbao/fetch", ["tests/openbao/fetch", "2.7.2"]):
        packages = tools.npm_packages("oidc-provider", ROOT / "tests" / "identity" / "oidc-provider")
        env = {"KEYCLOAK": str(tools.keycloak()), "OIDC_PROVIDER": str(packages)}
        # Hydra has its own suite.
        built.test(part, "secrets-api".__eq__, "--ignored", "--skip=hydra", "identity_provider", env=env)


def hydra(part: Part) -> None:
    """the guide's calls with tokens from Ory Hydra, which takes several minutes to compile first"""
    tools.system_package("curl", "curl")
    built.test(part, "secrets-api".__eq__, "--ignored", "hydra", env={"HYDRA": str(tools.hydra())})
