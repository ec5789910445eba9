"""Finds what a test needs besides baokit and pytest. If it is missing, skips the test with the command that provides it."""

import importlib.util
import os
import shutil
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
BINARIES = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug"
# tests/run passes the paths of the binaries that it has built. Like CI, it must not pass by skipping tests.
IS_STRICT = os.environ.get("CI") == "true" or "BAOKIT_OPENBAO" in os.environ or "FLOW_SERVER" in os.environ


def missing(subject: str, command: str) -> None:
    """Skips the current test or module, or fails it in CI and in tests/run."""
    message = f"needs {subject}: run `{command}`"
    if IS_STRICT:
        pytest.fail(message, pytrace=False)
    pytest.skip(message, allow_module_level=True)


def missing_package(name: str) -> None:
    missing(name, "pip install -e '.[test]'")


def require_packages(*names: str) -> None:
    """Requires packages that a test imports late, or runs in another process."""
    for name in names:
        try:
            spec = importlib.util.find_spec(name)
        except ModuleNotFoundError:
            # The parent of a dotted name is missing.
            spec = None
        if spec is None:
            missing_package(name)


def require_openssl() -> None:
    if shutil.which("openssl") is None:
        missing("openssl", "apt install openssl")


def openbao(version: str) -> Path:
    """Returns the path of a real OpenBao's binary."""
    path = ROOT / "tests" / "openbao" / ".servers" / version / "bao"
    if not path.exists():
        missing("OpenBao", "../tests/openbao/fetch")
    return path


def launcher(version: str) -> Path:
    """Returns the path of the binary that starts this version of OpenBao."""
    if "BAOKIT_OPENBAO" in os.environ:
        return Path(os.environ["BAOKIT_OPENBAO"])
    path = BINARIES / "baokit-openbao"
    if not path.exists():
        missing("OpenBao and its launcher", "../tests/openbao/fetch && cargo build -p baokit-openbao")
    openbao(version)
    return path


def flow_server() -> Path:
    """Returns the path of the server for the shared vectors."""
    path = Path(os.environ.get("FLOW_SERVER", BINARIES / "flow-server"))
    if not path.exists():
        missing("the flow server", "cargo build -p baokit-vectors")
    return path
