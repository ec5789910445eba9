"""Tests the npm package in each supported runtime and bundler; see wasm/tests/runtimes."""

import json
import platform
import shutil
import tempfile
from pathlib import Path

import downloads
import tools
from children import ROOT
from report import Part

TESTS = ROOT / "wasm" / "tests"
LIMIT = 600
# From conda-forge, because Ubuntu has Firefox only as a snap. It uses the system's GTK and ALSA, as Chromium does.
FIREFOX = "firefox=157.0"
# Matches the tests that run in CI, which are named "RUNTIME, TOOL". The others run nightly.
REPRESENTATIVE = r"^Node \d+, (import|require|undici)|^(Node \d+|Chromium|workerd), esbuild$|^Deno, references"
REPRESENTATIVE += r"|^(Deno|Bun), changes|^Deno, (unprocessed|a missing)|^(?!Next).*, visitors' tokens$"


def runtimes(part: Part, tarball: Path, environment: dict[str, str], *, every: bool) -> None:
    """Installs the tarball in a new project inside the tools' folder, where both the package and the tools resolve.

    Tests every runtime and bundler if `every` is set, and otherwise only the `REPRESENTATIVE` ones.
    """
    if (platform.system(), platform.machine()) != ("Linux", "x86_64"):
        print("the runtimes and bundlers are tested on Linux with x86-64 only")
        return
    packages = tools.npm_packages("runtimes", TESTS / "runtimes")
    tools.system_package("chromium", "chromium")
    checks = {
        "publint": ["publint/src/cli.js", tarball, "--strict"],
        # The wasm file isn't JavaScript, so it needs no CommonJS entry point.
        "attw": ["@arethetypeswrong/cli/dist/index.js", tarball, "--exclude-entrypoints", "baokit.wasm", "--format", "ascii"],
    }
    if not part.pattern:
        for name, (script, *words) in checks.items():
            part.check(name, ["node", packages / script, *words])
    with tempfile.TemporaryDirectory(dir=packages.parent) as folder:
        project = Path(folder)
        shutil.copytree(TESTS, project, dirs_exist_ok=True, ignore=shutil.ignore_patterns("runtimes"))
        shutil.copytree(TESTS / "runtimes", project, dirs_exist_ok=True, ignore=shutil.ignore_patterns("package*.json"))
        (project / "package.json").write_text(json.dumps({"private": True, "type": "module"}))
        add = ["npm", "install", "--offline", "--no-audit", "--no-fund", "--no-package-lock", tarball]
        if part.check("npm install beside the tools", add, cwd=project, timeout=LIMIT):
            only = [] if every else [f"--test-name-pattern={REPRESENTATIVE}"]
            test = ["node", "--test-reporter=tap", *only, "runtimes.test.mjs"]
            environment = environment | {"BAOKIT_RUNTIMES": str(packages)}
            if every:
                # The script bin/firefox has the path from before the cache moved the folder.
                environment["BAOKIT_FIREFOX"] = str(downloads.conda(FIREFOX) / "FirefoxApp" / "firefox")
                environment["BAOKIT_OPENNEXT"] = str(tools.npm_packages("opennext", TESTS / "opennext"))
                environment["BAOKIT_NITRO"] = str(tools.npm_packages("nitro", TESTS / "nitro"))
            part.tap("runtimes and bundlers", test, cwd=project, env=environment, timeout=LIMIT)
