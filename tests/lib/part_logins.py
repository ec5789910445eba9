"""The `logins` suite: checks the signature and the identity of the AWS login with other implementations."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

import built
import tools
from children import ROOT, CannotRun

if TYPE_CHECKING:
    from report import Part

FOLDER = ROOT / "tests" / "logins"
LIMIT = 300


def logins(part: Part) -> None:
    """the AWS login's identity and signature, compared with botocore's and checked by moto"""
    if sys.version_info < (3, 11):
        raise CannotRun("moto needs Python 3.11 or later")
    packages = tools.python_packages(FOLDER / "requirements.txt")
    variables = {"PYTHONPATH": str(packages), "BAOKIT": str(built.programs("baokit") / "baokit")}
    part.check("botocore and moto", [sys.executable, FOLDER / "test_aws.py", "--verbose"], env=variables, timeout=LIMIT)
    part.check("credential sources", [sys.executable, FOLDER / "test_aws_sources.py"], env=variables, timeout=LIMIT)
