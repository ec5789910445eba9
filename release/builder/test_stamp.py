"""Tests that release/stamp.py prepares a checkout for publishing."""

import json
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import repository
from children import ROOT

CRATES = json.loads((ROOT / "release" / "crates.json").read_text())
READMES = [f"{folder}/README.md" for folder in (*CRATES.values(), "python", "wasm")]


class Readmes(unittest.TestCase):
    def test_published_readmes_install_from_the_registry(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            for name in repository.files("release/*", "*.toml", "*/pom.xml", "wasm/npm/package.json", *READMES):
                Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(ROOT / name, Path(folder, name))
            # The first upload stamps a checkout again if its command is repeated.
            for _ in range(2):
                subprocess.run([sys.executable, "release/stamp.py", "https://example.invalid/o/n"], cwd=folder, check=True)
            texts = {name: Path(folder, name).read_text() for name in READMES}
        for name, text in texts.items():
            self.assertNotRegex(text, r"isn't on \S+ yet|path = \"\.\./", name)
        dependency = f'baokit-postgres = {{ version = "{repository.version()}", features'
        self.assertIn(dependency, texts["bindings/postgres/README.md"])
        self.assertIn("`cargo install --locked baokit-cli`", texts["cli/baokit/README.md"])


if __name__ == "__main__":
    unittest.main()
