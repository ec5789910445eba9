"""What a clone tells a developer on Windows."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


def test_runner_names_the_supported_systems() -> None:
    done = subprocess.run([sys.executable, ROOT / "tests" / "run"], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1
    assert done.stderr.startswith("tests/run needs Linux or macOS")


@pytest.mark.parametrize("readme", ["README.md", "cli/ha-cluster/README.md", "cli/secrets-api/README.md"])
def test_readme_says_whether_windows_is_supported(readme: str) -> None:
    assert "Windows" in (ROOT / readme).read_text(encoding="utf-8")
