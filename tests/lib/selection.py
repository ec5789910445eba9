"""Restricts a test harness's command to the tests whose names contain a string, for `tests/run -k`.

Each function keeps the command's own filters, and returns `None` if it can tell that no test would run.
"""

import re
from typing import Any

from children import output

Command = list[str]
# The folder and the variables that the command runs with.
Options = dict[str, Any]
NODE_OPTION = "--test-name-pattern="
MAVEN_OPTION = "-Dtest="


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
    if not words or {"and", "or", "not"}.intersection(words):
        return None
    return [*command, "-k", " and ".join(words)]


def tap(command: Command, name: str, _: Options) -> Command:
    """Node runs the tests that match any pattern, so both must be in one."""
    own = [word.removeprefix(NODE_OPTION) for word in command if word.startswith(NODE_OPTION)]
    pattern = "".join(f"(?=.*(?:{part}))" for part in [re.escape(name), *own])
    node, *arguments = (word for word in command if not word.startswith(NODE_OPTION))
    return [node, f"{NODE_OPTION}^{pattern}", *arguments]


def surefire(command: Command, name: str, _: Options) -> Command:
    """Selects the classes and the methods that contain `name`."""
    own = next((word.removeprefix(MAVEN_OPTION) for word in command if word.startswith(MAVEN_OPTION)), "*Test*").split(",")
    # Surefire prints a failed test as `ClassTest.method`.
    name = re.sub(r"^[\w.]*Test[\w$]*[.#](?=.)", "", name)
    # Surefire's own syntax has no escapes, but `?` matches any character.
    contains = f"*{re.sub(r'[,#+!%*]', '?', name)}*"
    patterns = [pattern for pattern in own if pattern.startswith("!")]
    for classes in (pattern for pattern in own if not pattern.startswith("!")):
        patterns.append(f"{classes}#{contains}")
        if "*" in classes or name in classes:
            patterns.append(contains if "*" in classes else classes)
    others = [word for word in command if not word.startswith(MAVEN_OPTION)]
    return [*others, MAVEN_OPTION + ",".join(patterns), "-Dsurefire.failIfNoSpecifiedTests=false"]
