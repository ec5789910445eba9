"""Tests the runner: time limits, orphans, the display, the strictness of clippy, `-k`, the suites, and `tests/run changed`."""

import io
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Callable
from contextlib import redirect_stdout
from operator import methodcaller
from pathlib import Path
from unittest import mock

import display
import needs
import part_guide
import part_released
import rust_version
import selection
from changed import affected
from children import ROOT, run
from report import Part
from suites import FILTERABLE, MORE, NIGHTLY, SUITES, USUAL

LIB = ROOT / "tests" / "lib"


class TimeLimit(unittest.TestCase):
    def test_only_a_build_that_progresses_may_exceed_it(self) -> None:
        for line, status in (("   Compiling baokit", 0), ("waiting", None)):
            script = f"for step in $(seq 35); do echo '{line}'; sleep 0.1; done"
            self.assertEqual(run(["sh", "-c", script], timeout=3, quiet=True)[0], status, line)


FAILED_RUST_TEST = """
test restores ... FAILED

failures:

---- restores stdout ----

thread 'restores' (7) panicked at tests/backup.rs:12:5:
assertion `left == right` failed: first step
{steps}
error: the cause
note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace

test result: FAILED. 0 passed; 1 failed; 0 ignored
"""


class Summary(unittest.TestCase):
    def test_panic_is_quoted_with_its_location_and_last_line(self) -> None:
        for steps in (0, 1000):
            part = Part("cluster")
            with mock.patch("report.run", return_value=(101, FAILED_RUST_TEST.format(steps="a step\n" * steps))):
                part.libtest("backup", ["backup"])
            (reason,) = part.reasons
            self.assertRegex(reason, r"restores \(tests/backup.rs:12:5: assertion .* first step .*error: the cause\)$")
            self.assertLess(len(reason), 1100)


# Runs itself as a nested runner, which starts a server in a new session and prints its ID.
RUNNER = """
import signal, sys, time, children, orphans
# The caller may ignore these, as `nohup` does.
signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGHUP, signal.SIG_DFL)
if sys.argv[1] == "outer":
    orphans.stop_at_exit()
    children.run([sys.executable, "-uBc", sys.argv[2], "inner"], timeout=float(sys.argv[3]))
    sys.exit(7)
with children.server(["sleep", "120"]) as (server, _):
    print("server", server.pid)
    time.sleep(120)
"""

# Its cleanup takes long enough for a second signal to interrupt it.
CLEANING_RUNNER = """
import signal, sys, time, orphans
orphans.stop_at_exit()
signal.signal(signal.SIGTERM, orphans.without_repeats(lambda *_: sys.exit(143)))
try:
    print("started")
    time.sleep(60)
finally:
    time.sleep(0.5)
    print("cleaned up")
"""


@unittest.skipUnless(sys.platform == "linux", "only Linux hands orphans to an ancestor")
class Orphans(unittest.TestCase):
    def status_after(self, stop: Callable[[subprocess.Popen], None], timeout: int = 60) -> int:
        command = [sys.executable, "-uBc", RUNNER, "outer", RUNNER, str(timeout)]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        with subprocess.Popen(command, cwd=ROOT, env=os.environ | {"PYTHONPATH": str(LIB)}, **pipes) as runner:
            server = next(int(line.split()[1]) for line in runner.stdout if line.startswith("server "))
            stop(runner)
            self.assertIn("sleep", runner.communicate(timeout=60)[1].partition("still running:")[2])
        self.assertFalse(os.path.exists(f"/proc/{server}"))
        return runner.returncode

    def test_signal_stops_the_server_of_a_nested_runner(self) -> None:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            self.assertEqual(self.status_after(methodcaller("send_signal", number)), 128 + number)

    def test_time_limit_stops_the_server_of_a_nested_runner(self) -> None:
        self.assertEqual(self.status_after(lambda _: None, timeout=5), 7)

    def output_after(self, stop: Callable[[subprocess.Popen], None]) -> str:
        command = [sys.executable, "-uBc", CLEANING_RUNNER]
        with subprocess.Popen(command, cwd=LIB, stdout=subprocess.PIPE, text=True, start_new_session=True) as runner:
            self.assertEqual(runner.stdout.readline(), "started\n")
            stop(runner)
            return runner.communicate(timeout=30)[0]

    def test_signal_to_the_process_group_does_not_interrupt_the_cleanup(self) -> None:
        self.assertEqual(self.output_after(lambda runner: os.killpg(runner.pid, signal.SIGTERM)), "cleaned up\n")

    def test_sigkill_stops_the_run(self) -> None:
        self.assertEqual(self.output_after(methodcaller("kill")), "cleaned up\n")

    def test_process_that_receives_the_output_keeps_running(self) -> None:
        script = 'exec "$0" -Bc "import orphans; orphans.stop_at_exit(); print(7)" > >(sort)'
        self.assertEqual(run(["bash", "-c", script, sys.executable], cwd=LIB, timeout=60, quiet=True), (0, "7\n"))


class Display(unittest.TestCase):
    def test_terminal_shows_only_the_output_of_a_failed_suite(self) -> None:
        terminal = io.StringIO()
        progress = display.Progress(terminal, 2)
        with progress.installed():
            for name, problem in (("good", None), ("bad", "a reason")):
                part = Part(name)
                with progress.suite(part):
                    print(f"output of {name}")
                    part.verdict("a test", problem)
        lines = [line.rpartition(display.CLEAR_LINE)[2] for line in terminal.getvalue().split("\n")]
        self.assertEqual(lines, ["ok good: 1 passed, 0 failed", "output of bad", "not ok: a test: a reason", ""])


class Clippy(unittest.TestCase):
    def test_findings_count_in_ci_and_with_its_version(self) -> None:
        pinned = rust_version.PINNED
        for ci, version, expected in (("true", "9.0.0", True), ("", pinned, True), ("", "9.0.0", False)):
            installed = mock.patch("rust_version.run", return_value=(0, f"rustc {version} (hash date)"))
            with mock.patch.dict(os.environ, CI=ci), installed:
                self.assertEqual(rust_version.is_strict.__wrapped__(), expected, (ci, version))


class Filter(unittest.TestCase):
    def test_libtest_gets_the_listed_tests_that_match(self) -> None:
        with mock.patch("selection.output", return_value="a::reads: test\na::writes: test\n\n2 tests, 0 benchmarks\n"):
            self.assertEqual(selection.libtest(["t", "a::"], "read", {}), ["t", "a::", "--exact", "a::reads"])
            self.assertIsNone(selection.libtest(["t"], "test", {}))

    def test_pytest_gets_no_operator(self) -> None:
        self.assertEqual(selection.pytest(["pytest"], "(dev server)", {}), ["pytest", "-k", "dev and server"])
        self.assertIsNone(selection.pytest(["pytest"], "not slow", {}))

    def test_printed_names_select_their_test(self) -> None:
        self.assertEqual(selection.pytest([], "tests/test_a.py::test_b", {}), ["-k", "test_a.py and test_b"])
        self.assertEqual(selection.pytest([], "test_b[bytes, not str]", {}), ["-k", "test_b[bytes and str]"])
        self.assertIn("-Dtest=ReadTest#*works*", selection.surefire([], "org.baokit.ReadTest.works", {}))
        self.assertIsNone(selection.surefire(["-Dtest=OtherTest"], "ReadTest.works", {}))

    def test_doc_tests_take_one_word(self) -> None:
        self.assertEqual(selection.libtest(["cargo"], "Client::read", {}), ["cargo", "--", "Client::read"])
        self.assertIsNone(selection.libtest(["cargo"], "lib.rs - read (line 12)", {}))

    def test_node_must_match_the_suites_pattern_too(self) -> None:
        node, option, file = selection.tap(["node", "--test-name-pattern=^Deno|Bun$", "a.mjs"], "read()", {})
        pattern = re.compile(option.removeprefix(selection.NODE_OPTION))
        names = ["Deno, read()", "Deno, read", "Node, read()", "read() in Bun"]
        self.assertEqual((node, file, [*filter(pattern.search, names)]), ("node", "a.mjs", [names[0], names[3]]))

    def test_surefire_keeps_the_suites_classes(self) -> None:
        cases = {"*Test,!LoadTest": "!LoadTest,*Test#*Ok*,*Ok*", "OkTest,ATest": "OkTest#*Ok*,OkTest,ATest#*Ok*"}
        for own, expected in cases.items():
            self.assertIn(f"-Dtest={expected}", selection.surefire(["mvn", f"-Dtest={own}"], "Ok", {}))

    def test_suite_that_cannot_filter_says_so(self) -> None:
        self.assertLessEqual(FILTERABLE, SUITES.keys())
        status, text = run([sys.executable, "tests/run", "format", "-k", "a"], timeout=60, quiet=True)
        self.assertEqual((status, "format can't filter" in text), (2, True), text)


class Released(unittest.TestCase):
    """Compares the checkout with a copy of it, which stands in for the release. No program really runs."""

    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.release = Path(folder.name)
        pages = {page.relative_to(ROOT) for page in part_guide.example_pages()}
        for file in pages | {program.file for program in part_released.programs(ROOT)}:
            (self.release / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / file, self.release / file)

    def prepend(self, name: str, text: str) -> None:
        (self.release / name).write_text(text + (self.release / name).read_text())

    def check(self, exceptions: dict[str, part_released.Break], failure: str = "", output: str = "") -> tuple[list[str], int]:
        """Returns the programs that were run, and the number of failed checks."""
        part = Part("released")
        with mock.patch("part_released._run", return_value=(failure, output)) as ran, redirect_stdout(io.StringIO()):
            part_released.check(part, self.release, exceptions)
        return [call.args[2].name for call in ran.call_args_list], part.failed

    def test_only_changed_files_and_blocks_run(self) -> None:
        self.assertEqual(self.check({}), ([], 0))
        self.prepend("examples/quickstart.py", "# old\n")
        self.prepend("wasm/README.md", "```js\n// old\n```\n")
        self.assertEqual(self.check({}), (["examples/quickstart.py", "wasm/README.md, block 1"], 0))
        self.assertEqual(self.check({}, "exit status 1")[1], 2)

    def test_exception_must_differ_and_fail(self) -> None:
        exceptions = {"examples/quickstart.py": part_released.Break("an upgrade step", "INVALID_VALUE")}
        self.assertEqual(self.check(exceptions, "exit status 1"), ([], 1))
        self.prepend("examples/quickstart.py", "# old\n")
        self.assertEqual(self.check(exceptions)[1], 1)
        self.assertEqual(self.check(exceptions, "exit status 1", "ImportError")[1], 1)
        self.assertEqual(self.check(exceptions, "exit status 1", "INVALID_VALUE: a reason")[1], 0)


class Table(unittest.TestCase):
    def test_description_needs_and_paths_exist(self) -> None:
        for name, suite in SUITES.items():
            self.assertTrue(suite.description, name)
            self.assertLessEqual(set(suite.needs.split()), set(needs.INSTALL), name)
            self.assertEqual([path for path in suite.paths.split() if "*" not in path and not (ROOT / path).exists()], [], name)

    def test_every_suite_has_a_job(self) -> None:
        self.assertEqual([name for name, suite in (USUAL | MORE | NIGHTLY).items() if not suite.job], ["vectors"])

    def test_change_selects_only_its_suites(self) -> None:
        self.assertEqual(affected([]), [])
        self.assertEqual(affected(["tests/frameworks/django/test_guide.py"]), ["lint-python", "docs", "django", "django-pool"])
        self.assertLessEqual({"rust", "python", "wasm", "uniffi", "swift", "vectors"}, set(affected(["core/src/lib.rs"])))

    def test_file_of_cases_selects_the_suites_that_run_it(self) -> None:
        for suites, names in {
            ("deploy",): "alerts/alerts alerts/alert_cases alerts/alert_scrapes alerts/queries",
            ("deploy", "proxies"): "proxies/balancers proxies/balancer_cases",
            ("production",): "production/recommended production/recommended_run",
        }.items():
            for name in names.split():
                self.assert_selects_few(f"tests/deployment/{name}.py", suites)
        self.assert_selects_few("tests/docs/guide_policies.py", ("guide",))
        in_ci = [name for name in affected(["tests/deployment/alerts/alert_cases.py"]) if name not in NIGHTLY]
        self.assertEqual(in_ci, ["lint-python", "deploy", "docs"])

    def assert_selects_few(self, file: str, suites: tuple[str, ...]) -> None:
        self.assertTrue((ROOT / file).exists(), file)
        self.assertLessEqual(set(suites), set(affected([file])), file)
        self.assertLess(len(affected([file])), 7, file)

    def test_shared_or_unknown_file_selects_all(self) -> None:
        for name in ("Cargo.lock", "tests/lib/built.py", "wasm-next/lib.rs"):
            self.assertEqual(affected([name]), list(SUITES), name)


if __name__ == "__main__":
    unittest.main()
