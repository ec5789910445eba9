"""Tests release/publish.py against a registry that hides a new version, as npm does while it scans it."""

import hashlib
import json
import sys
import tarfile
import tempfile
import unittest
from contextlib import ExitStack
from pathlib import Path

import repository
import servers
from children import ROOT, run, server
from ports import free_port

# Runs the script without its pauses. The first argument is the number of reads after which it stops waiting.
WITHOUT_PAUSES = """
import sys, unittest.mock, publish
publish.time = unittest.mock.Mock()
publish.POLL_INTERVAL = publish.LIMIT // int(sys.argv.pop(1))
publish.main()
"""


class NpmScan(unittest.TestCase):
    def setUp(self) -> None:
        stack = ExitStack()
        self.addCleanup(stack.close)
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        port = free_port()
        self.url = f"http://127.0.0.1:{port}/npm/"
        stack.enter_context(server([sys.executable, ROOT / "release" / "tools" / "mock_registries.py", self.folder, port]))
        servers.request(f"http://127.0.0.1:{port}/crates/index/config.json", token="")
        npmrc = (ROOT / "release" / "tools" / "home" / "npmrc").read_text()
        (self.folder / "npmrc").write_text(npmrc.format(folder=self.folder, npm=f"127.0.0.1:{port}/npm"))
        manifest = self.folder / "package.json"
        manifest.write_text(json.dumps({"name": "baokit", "version": repository.version()}))
        tarball = self.folder / f"baokit-{repository.version()}.tgz"
        with tarfile.open(tarball, "w:gz") as archive:
            archive.add(manifest, "package/package.json")
        (self.folder / "SHA256SUMS").write_text(f"{hashlib.sha256(tarball.read_bytes()).hexdigest()}  {tarball.name}\n")

    def publish(self, expected_status: int, reads: int = 10) -> str:
        command = [sys.executable, "-B", "-c", WITHOUT_PAUSES, str(reads), "npm", self.folder, self.url]
        env = {"NPM_CONFIG_USERCONFIG": str(self.folder / "npmrc")}
        status, text = run(command, cwd=ROOT / "release", env=env, timeout=120, quiet=True)
        self.assertEqual(status, expected_status, text)
        return str(text)

    def test_upload_waits_so_that_the_next_run_skips_it(self) -> None:
        self.assertRegex(self.publish(0), r"(?s)waiting for npm.*is now published")
        self.assertIn("is already published", self.publish(0))

    def test_wait_is_bounded_and_an_early_repeat_says_to_wait(self) -> None:
        self.assertIn("npm still hides", self.publish(1, reads=1))
        self.assertRegex(self.publish(1), r"(?s)previously staged.*wait until `npm view baokit@")


if __name__ == "__main__":
    unittest.main()
