"""The Python examples of docs/guide/configuration.md pass a strict type check. The suite `guide` runs them."""

import subprocess
import sys
from pathlib import Path

from prerequisites import require_packages
from test_readme import programs_in


def test_examples_pass_mypy(tmp_path: Path) -> None:
    require_packages("mypy", "pydantic_settings")
    for number, program in enumerate(programs_in("docs/guide/configuration.md"), 1):
        (tmp_path / f"example_{number}.py").write_text(program)
    command = [sys.executable, "-m", "mypy", "--strict", "--no-color-output", "."]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stdout
