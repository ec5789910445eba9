"""The `tenants` suite. See tests/tenants."""

import sys
from pathlib import Path

import built
import part_flow
import part_wasm
import servers
from children import ROOT
from report import Part

FOLDER = ROOT / "tests" / "tenants"


def tenants(part: Part) -> None:
    """two tenants stay apart, and the binary, ASGI, JavaScript and Python's classes make the same decisions"""
    env = {"BAOKIT_NPM": str(part_wasm.package(part))}
    run(part, "tenants and decisions", [FOLDER, "--ignore", FOLDER / "test_edge.py"], env)


def run(part: Part, name: str, arguments: list[str | Path], env: dict[str, str]) -> None:
    common = {
        "BAOKIT_SECRETS_API": str(built.program("secrets-api")),
        **servers.launcher(),
        **part_flow.with_hvac_and_fastapi(),
    }
    pytest = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *arguments]
    part.pytest(name, pytest, env=common | env)
