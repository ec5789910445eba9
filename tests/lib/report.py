"""Counts what passed and failed in each part, and prints the summary."""

import re
import shlex
import sys
import time
from collections import defaultdict
from functools import partialmethod

import selection
from children import CannotRun, run, used

LIBTEST = re.compile(r"^test result: \w+\. (\d+) passed; (\d+) failed; (\d+) ignored", re.MULTILINE)
FAILED_TEST = re.compile(r"^test (.+) \.\.\. FAILED", re.MULTILINE)
# A panic's thread, location and message. The message ends at the backtrace or its hint, or at the runner's next heading.
PANIC = re.compile(
    r"^thread '(\S+)'.* panicked at (.*)\n((?:(?!note: run with|stack backtrace:|thread '|---- |failures:).*\n)*)", re.MULTILINE)
# How many characters of a panic's start, and of its end, the summary quotes.
PANIC_EXCERPT = 500
# Maven's test runner: the line of a whole run, which unlike a class's says no time.
SUREFIRE = re.compile(r"^\[\w+\] Tests run: (\d+), Failures: (\d+), Errors: (\d+), Skipped: (\d+)$", re.MULTILINE)
SUREFIRE_FAILED = re.compile(r"^\[ERROR\] (.+) -- Time elapsed: .* <<< (?:FAILURE|ERROR)!$", re.MULTILINE)
# The last line of pytest -q, and the lines of what failed.
PYTEST = re.compile(r"^(?=.* in [\d.]+s)(.*\d (?:passed|failed|skipped|error).*)$", re.MULTILINE)
PYTEST_FAILED = re.compile(r"^(?:FAILED|ERROR) (\S+)", re.MULTILINE)
PYTEST_SELECTED_NONE = 5
TAP = re.compile(r"^# (pass|fail|cancelled|skipped) (\d+)$", re.MULTILINE)
TAP_FAILED = re.compile(r"^not ok \d+ - (.+)$", re.MULTILINE)
COLOUR = re.compile(r"\x1b\[[0-9;]*m")
# Long enough for a cold build on a slow machine, short enough that nothing hangs for good.
LIMIT = 1800


def says(line):
    """What is wrong with the output of a program that should have this line."""
    return lambda text: line not in text.splitlines() and f"the output has no line {line!r}"


def paint(text, colour):
    return f"\x1b[{colour}m{text}\x1b[0m" if sys.stdout.isatty() else text


def _sums(found, columns):
    """The sums of the columns of numbers that a pattern found."""
    return [sum(int(row[column]) for row in found) for column in range(columns)]


def _excerpt(text: str) -> str:
    """Returns the start and the end of `text` on one line. If a panic quotes a command's output, the error is at its end."""
    line = " ".join(text.split())
    return line if len(line) <= 2 * PANIC_EXCERPT else f"{line[:PANIC_EXCERPT]} … {line[-PANIC_EXCERPT:]}"


def _libtest(text):
    messages = {thread: _excerpt(f"{location} {message}") for thread, location, message in PANIC.findall(text)}
    names = [f"{name} ({messages[name]})" if name in messages else name for name in FAILED_TEST.findall(text)]
    return *_sums(LIBTEST.findall(text), 3), names


def _surefire(text):
    total, failures, errors, skipped = _sums(SUREFIRE.findall(text), 4)
    return total - failures - errors - skipped, failures + errors, skipped, SUREFIRE_FAILED.findall(text)


def _pytest(text):
    last = (PYTEST.findall(text) or [""])[-1]
    passed, failed, errors, skipped = (
        sum(map(int, re.findall(rf"(\d+) {word}", last))) for word in ("passed", "failed", "error", "skipped"))
    # A set-up that failed is a failure.
    return passed, failed + errors, skipped, PYTEST_FAILED.findall(text)


def _tap(text):
    counts = defaultdict(int, ((name, int(count)) for name, count in TAP.findall(text)))
    return counts["pass"], counts["fail"] + counts["cancelled"], counts["skipped"], TAP_FAILED.findall(text)


class Failed(Exception):
    """A step that the rest of a suite depends on has failed, and is already counted."""


class Part:
    """One part while it runs. A part calls `check` and `libtest`; the rest is for this file."""

    # The names of those that this run has done: what they have built is fresh.
    finished = set()
    # What the names of tests must contain, from `-k`, and how many such tests have run.
    pattern, matches = "", 0

    def __init__(self, name):
        self.name, self.passed, self.failed, self.skipped, self.seconds, self.busy = name, 0, 0, 0, 0.0, 0.0
        self.reasons = []

    def check(self, title, command, *, timeout=LIMIT, expect=None, **options):
        """A command that counts as one test: it must exit with 0, and what it prints must satisfy
        `expect`, which returns what is wrong, or nothing. Returns whether it passed."""
        status, text = run(command, timeout=timeout, **options)
        if status == 0:
            return self.verdict(title, expect(COLOUR.sub("", text)) if expect else None)
        return self.verdict(title, "it took too long" if status is None else f"exit status {status}")

    def require(self, title, command, **options):
        """Like `check`, but a failure ends the suite."""
        if not self.check(title, command, **options):
            raise Failed

    def verdict(self, title, wrong=None):
        """Counts one test: passed, unless something is wrong."""
        if wrong:
            self.failed += 1
            self.reasons.append(f"{title}: {wrong}")
            print(paint(f"not ok: {title}: {wrong}", 31), flush=True)
        else:
            self.passed += 1
            print(paint(f"ok: {title}", 32), flush=True)
        return not wrong

    def _harness(self, title, command, read, select, *, timeout=LIMIT, may_be_empty=False, **options):
        """A test harness, each of whose tests counts. `read` finds in its output how many passed, failed and were skipped,
        and the names of those that failed. At least one must pass, unless `may_be_empty`."""
        if self.pattern and not (command := select([str(word) for word in command], self.pattern, options)):
            return
        status, text = run(command, timeout=timeout, **options)
        passed, failed, skipped, names = read(COLOUR.sub("", text))
        if self.pattern:
            Part.matches += passed + failed
            # Node reports the other tests as skipped, and pytest fails if it selects none.
            skipped, may_be_empty = 0 if read is _tap else skipped, True
            status = 0 if read is _pytest and status == PYTEST_SELECTED_NONE else status
        self.passed, self.skipped = self.passed + passed, self.skipped + skipped
        if failed:
            self.failed += failed
            self.reasons.append(f"{title}: {failed} failed: {', '.join(names[:10])}")
        elif status != 0:
            # It did not compile or could not begin, its process died, or the time was up.
            self.verdict(title, "it took too long" if status is None else f"exit status {status}, but no test failed")
        elif not passed and not may_be_empty:
            self.verdict(title, "no test ran")

    # Rust's, Maven's, Python's and Node's.
    libtest = partialmethod(_harness, read=_libtest, select=selection.libtest)
    surefire = partialmethod(_harness, read=_surefire, select=selection.surefire)
    pytest = partialmethod(_harness, read=_pytest, select=selection.pytest)
    tap = partialmethod(_harness, read=_tap, select=selection.tap)

    def run(self, body, needs=()):
        started, used.seconds = time.monotonic(), 0.0
        print(paint(f"\n== {self.name}: {body.__doc__.splitlines()[0]}", 1), flush=True)
        try:
            for install in needs:
                install()
            body(self)
        except Failed:
            pass
        except CannotRun as error:
            self.verdict(self.name, str(error))
        finally:
            self.seconds, self.busy = time.monotonic() - started, used.seconds
        if self.passed + self.failed + self.skipped == 0 and not self.pattern:
            self.verdict(self.name, "no test ran")
        self.finished.add(self.name)
        print(f"{self.name}: {self.seconds:.0f} s", flush=True)

    def line(self):
        counts = f"{self.passed} passed, {self.failed} failed"
        return counts + (f", {self.skipped} skipped" if self.skipped else "")


def summary(parts):
    """Prints the table and the last line. Returns the exit status."""
    print(paint("\n== summary", 1))
    for part in parts:
        times = f"{part.seconds:7.1f} s, {part.busy:7.1f} s of a processor"
        print(paint(f"{part.name:<16} {times}   {part.line()}", 31 if part.failed else 32))
    for part in parts:
        for reason in part.reasons:
            print(f"  {part.name}: {reason.splitlines()[0]}")
        if part.failed:
            print(f"  run it again: tests/run {part.name}" + (f" -k {shlex.quote(part.pattern)}" if part.pattern else ""))
    if Part.pattern:
        print(f"tests that matched -k: {Part.matches}; the counts also include build steps")
    total = Part("all")
    for part in parts:
        total.passed, total.failed, total.skipped = (
            total.passed + part.passed, total.failed + part.failed, total.skipped + part.skipped)
    print(total.line(), flush=True)
    return 1 if total.failed else 0
