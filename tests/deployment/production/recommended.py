"""Finds the `bao` commands that doctor, error messages and usage messages recommend."""

import re

import repository
from children import ROOT

FOLDERS = ("core", "bindings", "cli", "python", "wasm", "examples")
SOURCE = re.compile(r"\.(rs|py|js|mjs|ts|kt|swift)$")
TEST = re.compile(r"(^|[/-])tests(/|\.rs$)")
# Its messages are copies of OpenBao's, and not our advice.
DEV_SERVER = "cli/devserver/"
COMMENT = re.compile(r"^\s*(//|/?\*|#\s).*$", re.MULTILINE)
# A command ends with its string or line, or at a backtick, a comment, or a comma or semicolon before more prose.
COMMAND = re.compile(r'(?<![\w/.-])bao [a-z{$-].*?(?=["`]|[,;] | +#|$)', re.MULTILINE)


def commands() -> dict[str, str]:
    """Maps each command, with its placeholders as they are in the source, to a file that contains it."""
    sources = [name for name in repository.files(*FOLDERS) if SOURCE.search(name) and not TEST.search(name)]
    files = [name for name in sources if not name.startswith(DEV_SERVER)]
    return {command: name for name in files for command in _in_source((ROOT / name).read_text())}


def _in_source(text: str) -> list[str]:
    code = COMMENT.sub("", re.sub(r"\\\n\s*", "", text))
    return COMMAND.findall(code.replace("\\n", "\n"))
