"""Runs the examples of docs/secrets-api.md against the ASGI application."""

import re
import subprocess
import sys

import pytest
from conftest import OPEN, ROOT, free_port, serving
from prerequisites import require_packages

from baokit.testing import DevServer

PAGE = ROOT / "docs" / "secrets-api.md"


def expected_output(code: str) -> str:
    """Returns a pattern for the output that the block's `prints` comments promise. `…` stands for any text."""
    promised = "".join(re.findall(r"# prints (.+)$", code, re.MULTILINE))
    return ".+".join(map(re.escape, promised.split("…")))


@pytest.mark.skipif(sys.platform == "win32", reason="the examples need a POSIX shell")
def test_examples_print_the_documented_responses(baokit_server: DevServer) -> None:
    require_packages("uvicorn")
    blocks = re.findall(r"^```(sh|python)\n(.*?)^```", PAGE.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL)
    assert {language for language, _ in blocks} == {"sh", "python"}
    port = free_port()
    server = [sys.executable, "-m", "uvicorn", "--factory", "baokit.asgi:SecretsApi.from_env", f"--port={port}"]
    with serving(port, server, **baokit_server.env, **OPEN):
        for language, code in blocks:
            interpreter = ["sh", "-ec"] if language == "sh" else [sys.executable, "-c"]
            command = [*interpreter, code.replace("127.0.0.1:8000", f"127.0.0.1:{port}")]
            ended = subprocess.run(command, capture_output=True, text=True, timeout=30)
            assert ended.returncode == 0, ended.stderr
            assert re.fullmatch(expected_output(code), ended.stdout.strip()), code
