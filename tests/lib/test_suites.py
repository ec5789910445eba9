"""Tests the time limit of commands, the table of suites, and what `tests/run changed` selects from it."""

import unittest

import needs
from changed import affected
from children import ROOT, run
from suites import MORE, NIGHTLY, SUITES, USUAL


class TimeLimit(unittest.TestCase):
    def test_only_a_build_that_progresses_may_exceed_it(self) -> None:
        for line, status in (("   Compiling baokit", 0), ("waiting", None)):
            script = f"for step in $(seq 35); do echo '{line}'; sleep 0.1; done"
            self.assertEqual(run(["sh", "-c", script], timeout=3, quiet=True)[0], status, line)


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

    def test_shared_or_unknown_file_selects_all(self) -> None:
        for name in ("Cargo.lock", "tests/lib/built.py", "wasm-next/lib.rs"):
            self.assertEqual(affected([name]), list(SUITES), name)


if __name__ == "__main__":
    unittest.main()
