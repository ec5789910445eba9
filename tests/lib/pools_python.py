"""Installs the Python drivers of the suite `pools`."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING

import tools
from children import ROOT
from part_flow import debug_package

if TYPE_CHECKING:
    from report import Part


def drivers(_part: Part) -> dict[str, list[str]]:
    """Returns each driver's command."""
    return {
        "SQLAlchemy": [*python(), "tests/pools/sqlalchemy_sync.py", "psycopg"],
        "SQLAlchemy pg8000": [*python(), "tests/pools/sqlalchemy_sync.py", "pg8000"],
        "SQLAlchemy async": [*python(), "tests/pools/sqlalchemy_async.py"],
    }


def python() -> list[str]:
    """Returns the command of an interpreter that has baokit and the drivers' dependencies."""
    packages = tools.python_packages(ROOT / "python" / "tests" / "requirements-pools.txt")
    return ["env", f"PYTHONPATH={debug_package()}{os.pathsep}{packages}", sys.executable, "-B"]
