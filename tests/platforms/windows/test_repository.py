"""What a clone tells a developer on Windows."""

import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[3]


def test_runner_names_the_supported_systems() -> None:
    done = subprocess.run([sys.executable, ROOT / "tests" / "run"], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1
    assert done.stderr.startswith("tests/run needs Linux or macOS")
