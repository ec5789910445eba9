"""Runs the `baokit` command, like the wheel's console script."""

import sys

from baokit.__main__ import script

sys.exit(script())
