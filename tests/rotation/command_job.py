"""Runs `baokit rotate` on the key `password`, with psql in its steps."""

import subprocess

from openbao_server import PROGRAMS
from postgres_server import find_program
from targets import KEY

PSQL = f"{find_program('psql')} -Xw -v ON_ERROR_STOP=1"
# The tests' passwords have only letters and digits.
APPLY = rf"""jq -r '"ALTER ROLE app_a PASSWORD $$\(.new.password)$$"' | {PSQL}"""
UNDO = APPLY.replace(".new", ".old")
TEST = f"PGPASSWORD=$(jq -r .new.password) {PSQL} -U app_a -c 'SELECT 1'"
MONTHLY = ("--if-older-than", "30d")


def rotate(*options: str, apply: str = APPLY, test: str = TEST, undo: str = UNDO) -> subprocess.CompletedProcess[str]:
    command = [str(PROGRAMS / "baokit"), "rotate", KEY, "--apply", apply, "--test", test, "--undo", undo, *options]
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)
