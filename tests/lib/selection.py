"""Restricts a test harness's command to the tests whose names contain a string, for `tests/run -k`.

Each function keeps the command's own filters, and returns `None` if it can tell that no test would run.
"""

import re
from fnmatch import fnmatchcase
from typing import Any

from children import output

Command = list[str]
# The folder and the variables that the command runs with.
Options = dict[str, Any]
NODE_OPTION = "--test-name-pattern="
MAVEN_OPTION = "-Dtest="
PYTEST_OPERATORS = {"and", "or", "not"}


def libtest(command: Command, name: str, options: Options) -> Command | None:
    if command[0] == "cargo":
        # rustdoc splits its arguments at spaces, and would run the tests that match any word.
        return [*command, "--", name] if len(name.split()) == 1 else None
    # A second filter would add tests instead of removing some, so list them first.
    listed = re.findall(r"^(.+): test$", output([*command, "--list"], **options), re.MULTILINE)
    names = [test for test in listed if name in test]
    return [*command, "--exact", *names] if names else None


def pytest(command: Command, name: str, _: Options) -> Command | None:
    """pytest's expressions have no quotes, so each word of `name` must occur, in any case."""
    # pytest prints `tests/test_file.py::test_name`, but matches the file's name and the test's separately.
    words = re.findall(r"[\w.:\[\]/+-]+", re.sub(r"^\S*/(?=\w+\.py)", "", name).replace("::", " "))
    # `name` isn't an expression. Without its operator, `not slow` would run the opposite of what was meant.
    if not words or PYTEST_OPERATORS.intersection(name.partition("[")[0].split()):
        return None
    return [*command, "-k", " and ".join(word for word in words if word not in PYTEST_OPERATORS)]


def tap(command: Command, name: str, _: Options) -> Command:
    """Node runs the tests that match any pattern, so both must be in one."""
    own = [word.removeprefix(NODE_OPTION) for word in command if word.startswith(NODE_OPTION)]
    pattern = "".join(f"(?=.*(?:{part}))" for part in [re.escape(name), *own])
    node, *arguments = (word for word in command if not word.startswith(NODE_OPTION))
    return [node, f"{NODE_OPTION}^{pattern}", *arguments]


def surefire(command: Command, name: str, _: Options) -> Command | None:
    """Selects the classes and the methods that contain `name`, or for `ClassTest.method` the methods of that class."""
    own = next((word.removeprefix(MAVEN_OPTION) for word in command if word.startswith(MAVEN_OPTION)), "*Test*").split(",")
    excluded = [pattern for pattern in own if pattern.startswith("!")]
    included = [pattern for pattern in own if not pattern.startswith("!")]
    patterns = []
    if qualified := re.fullmatch(r"(?:\w+\.)*(\w*Test[\w$]*)[.#](.+)", name):
        test_class, method = qualified.groups()
        if any(fnmatchcase(test_class, classes) for classes in included):
            patterns.append(f"{test_class}#{_containing(method)}")
    elif re.search(r"\w", name):
        for classes in included:
            patterns.append(f"{classes}#{_containing(name)}")
            if "*" in classes or name in classes:
                patterns.append(_containing(name) if "*" in classes else classes)
    if not patterns:
        return None
    others = [word for word in command if not word.startswith(MAVEN_OPTION)]
    return [*others, MAVEN_OPTION + ",".join(excluded + patterns), "-Dsurefire.failIfNoSpecifiedTests=false"]


def _containing(text: str) -> str:
    # Surefire's syntax has no escapes, but `?` matches any character.
    return f"*{re.sub(r'[,#+!%*]', '?', text)}*"
