"""Tests that release/stamp.py prepares a checkout for publishing."""

import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import repository
from children import ROOT
from pages import PACKAGE_READMES

URL = "https://example.invalid/o/n"


def stamped_readmes() -> dict[str, str]:
    """Stamps a copy of the checkout, and returns the text of each package's README."""
    with tempfile.TemporaryDirectory() as folder:
        for name in repository.files("release/*", "*.toml", "*/pom.xml", "wasm/npm/package.json", *PACKAGE_READMES):
            Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, Path(folder, name))
        # The first upload stamps a checkout again if its command is repeated.
        for _ in range(2):
            subprocess.run([sys.executable, "release/stamp.py", URL], cwd=folder, check=True)
        return {name: Path(folder, name).read_text() for name in PACKAGE_READMES}


class Readmes(unittest.TestCase):
    def test_published_readmes_install_from_the_registry(self) -> None:
        texts = stamped_readmes()
        for name, text in texts.items():
            self.assertNotRegex(text, r"isn't on \S+ yet|path = \"\.\./", name)
        dependency = f'baokit-postgres = {{ version = "{repository.version()}", features'
        self.assertIn(dependency, texts["bindings/postgres/README.md"])
        self.assertIn("`cargo install --locked baokit-cli`", texts["cli/baokit/README.md"])

    def test_published_readmes_link_to_the_manual_of_their_version(self) -> None:
        texts = stamped_readmes()
        tree = f"{URL}/blob/v{repository.version()}"
        for folder in ("python", "wasm", "bindings/uniffi", "bindings/uniffi/swift"):
            self.assertIn(f"The manual starts at [`docs/index.md`]({tree}/docs/index.md) in", texts[f"{folder}/README.md"])
        for name, text in texts.items():
            links = re.findall(r"\[`(docs/[^`]+)`\]\(([^)]+)\)", text)
            self.assertEqual(links, [(page, f"{tree}/{page}") for page in manual_pages(name)], name)

    def test_readmes_name_pages_that_exist(self) -> None:
        for name in PACKAGE_READMES:
            for page in manual_pages(name):
                self.assertTrue((ROOT / page).is_file(), f"{name} names {page}, which doesn't exist")


def manual_pages(name: str) -> list[str]:
    """Returns the paths into the manual that a README of this checkout names."""
    return re.findall(r"`(docs/[^`]+)`", (ROOT / name).read_text())


if __name__ == "__main__":
    unittest.main()
