#!/usr/bin/env python3
"""Writes `_baokit.pyi`, the types that editors and type checkers see for the Rust half:

    python/stubs.py            # after a change of the Rust half
    python/stubs.py --check    # fails if the file is stale

pyo3 supplies the types, and maturin builds the library to extract them.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

FACE = Path(__file__).resolve().parent
STUB = FACE / "python" / "baokit" / "_baokit.pyi"

# Annotations that Rust has no type for are texts in its signatures, and pyo3 writes them without their imports.
IMPORTS = """from collections.abc import Mapping
from typing_extensions import Unpack
from baokit._settings import MetadataChange, Settings
"""

# This package's own pyproject.toml strips the library of the symbols that hold the types.
PROJECT = """
[build-system]
requires = ["maturin>=1.16,<2"]
build-backend = "maturin"
[project]
name = "baokit"
version = "0"
[tool.maturin]
manifest-path = "{manifest}"
module-name = "baokit._baokit"
"""


def extension(folder: str, options: list[str]) -> str:
    """`_baokit.pyi`, as maturin writes it, completed."""
    Path(folder, "pyproject.toml").write_text(PROJECT.format(manifest=FACE / "Cargo.toml"))
    command = [os.environ.get("MATURIN", "maturin"), "generate-stubs", "--out", "made", *options]
    subprocess.run(command, check=True, cwd=folder)
    (made,) = Path(folder, "made").rglob("*.pyi")
    return completed(made.read_text())


def completed(text: str) -> str:
    """What pyo3 wrote, with the names that its annotations need, and without what every object has."""
    text = re.sub(r'(: |-> )"([^"]+)"', r"\1\2", text)
    text = re.sub(r"    def __(eq|hash|ne|reduce_ex|repr)__.*\n", "", text)
    # These arguments exist only to be rejected with a helpful message.
    text = re.sub(r"\*positional[^,]*, ", "", text)
    coroutine = r"def (\w+\(.*\btimeout: .*\)|__a(?:enter|exit)__\(.*\)) -> Coroutine\[Any, Any, (.*)\]:"
    text = re.sub(coroutine, r"async def \1 -> \2:", text)
    # baokit/__init__.py takes it out: it is in baokit.testing.
    text = text.replace('"DevServer", ', "", 1)
    text = re.sub(r"^from ", f"{IMPORTS}from ", text, count=1, flags=re.M)
    return f"# Made by python/stubs.py from the Rust half.\n\n{text}"


def main(arguments: list[str]) -> int:
    options = [option for option in arguments if option != "--check"]
    with tempfile.TemporaryDirectory() as folder:
        text = extension(folder, options)
    if "--check" not in arguments:
        STUB.write_text(text)
    elif STUB.read_text() != text:
        print(f"{STUB.name} is stale: run python/stubs.py", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
