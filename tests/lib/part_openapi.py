"""The `openapi` suite: tests the Secrets API against its OpenAPI description."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING

import built
import tools
from children import ROOT, CannotRun, server
from ports import free_port

if TYPE_CHECKING:
    from report import Part

FOLDER = ROOT / "tests" / "openapi"
LIMIT = 300


def openapi(part: Part) -> None:
    """the Secrets API against its OpenAPI description, with valid and invalid requests from schemathesis"""
    if sys.version_info < (3, 11):
        raise CannotRun("schemathesis needs Python 3.11 or later")
    packages = tools.python_packages(FOLDER / "requirements.txt")
    binary = built.programs("secrets-api") / "secrets-api"
    address = f"127.0.0.1:{free_port()}"
    # Only the deterministic boundary cases of each field. Random fuzzing has no natural end.
    schemathesis = [sys.executable, "-m", "schemathesis.cli", "--config-file", FOLDER / "schemathesis.toml", "run"]
    words = [f"http://{address}/openapi.json", "--wait-for-schema", "30", "--phases", "coverage"]
    with server([binary], env={"BIND": address, "AUDIT_FILE": os.devnull}):
        options = {"env": {"PYTHONPATH": str(packages)}, "cwd": binary.parent, "timeout": LIMIT}
        part.check("schemathesis", [*schemathesis, *words], **options)
