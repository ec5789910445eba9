"""Measures what each client adds to an installation, with its dependencies."""

import shutil
import tempfile
from importlib.metadata import distributions
from pathlib import Path
from typing import TYPE_CHECKING

from children import CannotRun, run

from .builds import rust_binary, target
from .programs import BAOKIT_JARS, SPRING_JARS, jars, python_peers

if TYPE_CHECKING:
    from collections.abc import Iterable

HVAC = {"hvac", "requests", "urllib3", "idna", "certifi", "charset-normalizer"}


def measure() -> dict[str, dict[str, int]]:
    """Returns the bytes by language and client."""
    python, modules = target("peers", "python", "baokit"), target("peers", "javascript", "node_modules")
    extension = python / "_baokit.abi3.so"
    hvac = [it for it in distributions(path=[str(python_peers())]) if it.name.replace("_", "-") in HVAC]
    npm = _size((modules / "baokit").rglob("*"))
    return {
        "Rust": {client: _stripped(rust_binary(f"login_{client}")) for client in ("baokit", "vaultrs")},
        "Python": {
            "baokit": _size(file for file in python.rglob("*") if file != extension) + _stripped(extension),
            "hvac": _size(Path(str(file.locate())) for package in hvac for file in package.files or []),
        },
        "JavaScript": {"baokit": npm, "node-vault": _size(modules.rglob("*")) - npm},
        "Java": {"baokit": _size(jars(BAOKIT_JARS)), "Spring Vault": _size(jars(SPRING_JARS))},
    }


def _size(files: Iterable[Path]) -> int:
    return sum(file.stat().st_size for file in files if file.is_file() and file.suffix != ".pyc")


def _stripped(binary: Path) -> int:
    with tempfile.TemporaryDirectory() as folder:
        copy = Path(shutil.copy(binary, folder))
        if run(["strip", copy], timeout=120, quiet=True)[0] != 0:
            raise CannotRun(f"strip failed on {binary}")
        return copy.stat().st_size
