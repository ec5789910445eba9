"""Tests that every native package of a release has a runner, and that nothing is published before the runners have passed."""

import hashlib
import json
import re
import subprocess
import sys
import tempfile
import unittest
import zipfile
from pathlib import Path

import part_release
import repository
from children import ROOT

SCRIPT = ROOT / "release" / "platforms.py"
WORKFLOW = (ROOT / ".github" / "workflows" / "release.yml").read_text()
VERSION = repository.version()
# The tags that maturin gives the wheels of the job `other-systems`.
OTHER_TAGS = {
    "aarch64-apple-darwin": "macosx_11_0_arm64",
    "x86_64-apple-darwin": "macosx_11_0_x86_64",
    "x86_64-pc-windows-msvc": "win_amd64",
}
OTHER_SYSTEMS = re.findall(r"\{ runner: \S+, system: (\S+), target: (\S+), library: (\S+) \}", WORKFLOW)
TAGS = [f"{system}_{target.split('-')[0]}" for target, system in part_release.WHEELS.items()]
TAGS += [OTHER_TAGS[target] for _, target, _ in OTHER_SYSTEMS]
# The native packages that the release suites and the workflow build.
BUILT = [
    *(f"baokit-{VERSION}-cp315-abi3-{tag}.whl" for tag in TAGS),
    *(f"baokit-{VERSION}-{target}.tar.gz" for target in (*part_release.BINARIES, *(it for _, it, _ in OTHER_SYSTEMS))),
    *part_release.SYSTEMS.values(),
    *(f"{system}/{library}" for system, _, library in OTHER_SYSTEMS),
]


def platforms(command: str, names: list[str], *arguments: str) -> subprocess.CompletedProcess[str]:
    """Runs the script on a release of empty files. A name with a slash is a library in the jar."""
    with tempfile.TemporaryDirectory() as folder:
        with zipfile.ZipFile(Path(folder, f"baokit-{VERSION}.jar"), "w") as jar:
            for name in (*names, f"baokit-{VERSION}.tar.gz"):
                if "/" in name:
                    jar.writestr(name, "")
                else:
                    Path(folder, name).touch()
        sums = [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in Path(folder).iterdir()]
        Path(folder, "SHA256SUMS").write_text("".join(sums))
        line = [sys.executable, "-B", str(SCRIPT), command, folder, *arguments]
        return subprocess.run(line, capture_output=True, text=True, timeout=60)


def prerequisites(job: str) -> set[str]:
    """Returns the jobs of the workflow that must pass before `job` starts."""
    [body] = re.findall(rf"^  {job}:\n((?:    .*\n)+)", WORKFLOW, re.MULTILINE)
    direct = re.findall(r"[\w-]+", "".join(re.findall(r"^    needs: (.+)", body, re.MULTILINE)))
    return set(direct).union(*map(prerequisites, direct))


class Runners(unittest.TestCase):
    def test_every_built_package_has_a_runner(self) -> None:
        result = platforms("matrix", BUILT)
        self.assertEqual(result.stderr, "")
        self.assertIn({"platform": "musl-aarch64", "runner": "ubuntu-24.04-arm"}, json.loads(result.stdout))

    def test_package_without_a_runner_fails(self) -> None:
        wheel, binary = f"baokit-{VERSION}-cp315-abi3-win_arm64.whl", f"baokit-{VERSION}-riscv64gc-unknown-linux-musl.tar.gz"
        for name in (wheel, binary, "linux-arm/libbaokit_uniffi.so"):
            result = platforms("matrix", [*BUILT, name])
            self.assertEqual((result.returncode, result.stdout), (1, ""))
            self.assertIn(f"no runner tests {name}", result.stderr)

    def test_missing_package_fails(self) -> None:
        for name in (BUILT[0], BUILT[len(TAGS)], BUILT[-1]):
            self.assertIn("0 native packages match", platforms("matrix", [it for it in BUILT if it != name]).stderr, name)

    def test_quickstarts_refuse_another_system(self) -> None:
        self.assertIn("not windows-x86_64: use the runner windows-", platforms("quickstarts", BUILT, "windows-x86_64").stderr)


class Workflow(unittest.TestCase):
    def test_publishing_waits_for_the_runners(self) -> None:
        for job in ("provenance", "maven", "pypi", "npm", "crates", "github"):
            self.assertLessEqual({"quickstarts", "android", "apple"}, prerequisites(job), job)

    def test_only_the_guard_skips_a_job(self) -> None:
        # GitHub also skips every job that depends on a skipped one, so leaving out a phone package must skip only steps.
        self.assertEqual(re.findall(r"^  ([\w-]+):\n(?:    .*\n)*?    if:", WORKFLOW, re.MULTILINE), ["guard"])

    def test_skip_maven_skips_the_only_step_that_needs_its_secrets(self) -> None:
        [step] = [step for step in WORKFLOW.split("\n      - ") if "secrets.MAVEN_" in step]
        self.assertRegex(step, r"^if: vars.SKIP_MAVEN != 'true'\n +run: release/publish.py maven ")


if __name__ == "__main__":
    unittest.main()
