"""The `tenants` suite. See tests/tenants."""

import sys

import built
import part_flow
import part_wasm
import servers
from children import ROOT
from report import Part


def tenants(part: Part) -> None:
    """two tenants stay apart, and the binary, ASGI, JavaScript and Python's classes make the same decisions"""
    env = {
        "BAOKIT_NPM": str(part_wasm.package(part)),
        "BAOKIT_SECRETS_API": str(built.program("secrets-api")),
        **servers.launcher(),
        **part_flow.with_hvac_and_fastapi(),
    }
    pytest = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", ROOT / "tests" / "tenants"]
    part.pytest("tenants and decisions", pytest, env=env)
