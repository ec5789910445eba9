"""Each program in README.md and in docs/python.md runs as it stands there, and prints what its comments say."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from prerequisites import require_packages

from baokit import Client
from baokit.testing import DevServer

ROOT = Path(__file__).parents[2]


def programs_in(page: str) -> list[str]:
    programs = re.findall(r"^```python\n(.*?)^```", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)
    assert programs, f"{page} has no program to test"
    return programs


# test_types.py checks these with mypy too.
PROGRAMS = [*programs_in("python/README.md"), *programs_in("docs/python.md")]


@pytest.mark.parametrize("program", PROGRAMS, ids=range(len(PROGRAMS)))
def test_a_program(program: str, baokit_server: DevServer, tmp_path: Path) -> None:
    require_packages(*(name for name in ("cryptography", "opentelemetry", "pydantic") if name in program))
    with Client.from_env(baokit_server.env) as client:
        client.write("openbao+kv2://secret/app/api", {"token": "first-value"})
    is_test = "def test_" in program
    file = tmp_path / ("test_first.py" if is_test else "first.py")
    file.write_text(program)
    command = [sys.executable, *(["-m", "pytest", "-q"] if is_test else []), str(file)]
    done = subprocess.run(
        command, cwd=tmp_path, env={**os.environ, **baokit_server.env}, capture_output=True, text=True, timeout=60, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    if not is_test:
        assert done.stdout.splitlines() == re.findall(r"# prints (.+)$", program, re.MULTILINE)
