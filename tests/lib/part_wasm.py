"""The part wasm: the npm package as users get it.

Builds the package, packs it, installs the tarball in a project outside the tree that finds nothing
but that, and runs the tests there: in Node, and in workerd through a bundler as users have it. Then
in other runtimes and bundlers.
"""

import re
import shutil
import tempfile
import threading
from pathlib import Path

import built
import downloads
import tools
from children import ROOT, run
from report import says
from runtimes import runtimes
from servers import launcher, new_report

FACE = ROOT / "wasm"
INSTALL_LIMIT = 600
TEST_LIMIT = 300
# The last release's client module after brotli, in bytes. The limit only catches accidents.
RELEASED_SIZE = 576_203
SIZE_LIMIT = RELEASED_SIZE * 11 // 10
TYPES = ["--strict", "--noEmit", "--target", "esnext", "--module", "nodenext", "--types", ""]
# The newest names of the language, and what projects with an older target still have.
LIBS = ["esnext,dom", "es2022,dom"]
BROTLI = """
const { readFileSync } = require("node:fs"), { brotliCompressSync } = require("node:zlib");
for (const file of process.argv.slice(1)) {
  const bytes = readFileSync(file);
  console.log(file.split("/").pop(), bytes.length, brotliCompressSync(bytes).length);
}
"""
_ONE_AT_A_TIME, _built = threading.Lock(), []


def build(part, *arguments):
    """Runs baokit-wasm-build."""
    tools.rust_target("wasm32-unknown-unknown")
    downloads.retry(["npm", "ci", "--prefix", FACE, "--ignore-scripts", "--no-audit", "--no-fund"])
    part.require("baokit-wasm-build", [built.program("baokit-wasm-build"), *arguments], timeout=2 * built.LIMIT)


def package(part):
    """The folder of the npm package, which is built once in a run, as for a release."""
    with _ONE_AT_A_TIME:
        if not _built:
            build(part, "--release")
            _built.append(tools.target_folder() / "npm")
        return _built[0]


def npm_build(part):
    """builds the npm package ahead of the suites that use it"""
    part.verdict("the npm package", not (package(part) / "package.json").exists() and "it wasn't built")


def all_runtimes(part):
    """like wasm, in every runtime and bundler"""
    wasm(part, every_runtime=True)


def wasm(part, every_runtime=False):
    """the npm package in new projects: in Node, workerd and Chromium, with esbuild"""
    npm = package(part)
    programs = built.programs("baokit-devserver", "flow-server", "secrets-api")
    if not part.pattern:
        _size(part, npm)
    with tempfile.TemporaryDirectory() as folder:
        project = Path(folder)
        if part.check("npm install of the tarball", ["node", FACE / "tests" / "project.mjs", npm, project], timeout=INSTALL_LIMIT):
            tarball = next(project.glob("*.tgz"))
            environment = {
                "BAOKIT_TOOLS": str(FACE),
                "BAOKIT_DEVSERVER": str(programs / "baokit-devserver"),
                "BAOKIT_SECRETS_API": str(programs / "secrets-api"),
                **launcher(),
            }
            if part.pattern:
                _link_packages(project)
                _test_files(part, project, environment)
            else:
                _test(part, project, programs, environment)
                _from_git(part, project)
            runtimes(part, tarball, environment, every=every_runtime)


def _from_git(part, project):
    """npm installs the branch that wasm/release makes, here in a repository of its own."""
    repository, new = project / "repository.git", project / "from-git"
    new.mkdir()
    (new / "package.json").write_text("{}")
    person = {f"GIT_{role}_{what}": "test" for role in ("AUTHOR", "COMMITTER") for what in ("NAME", "EMAIL")}
    allow_git = {"NPM_CONFIG_ALLOW_GIT": "root"}  # npm 12 refuses Git URLs by default.
    steps = {
        "a repository": (["git", "init", "--quiet", "--bare", "--initial-branch=npm", repository], {}),
        "wasm/release": (["wasm/release"], {"GIT_DIR": str(repository), **person}),
        "npm install of a Git URL": (["npm", "install", "--no-audit", "--no-fund", f"git+{repository.as_uri()}#npm"], allow_git),
        "baokit from Git": (["node", "-p", "require('baokit').Client.name"], {}),
    }
    for title, (command, env) in steps.items():
        part.check(title, command, cwd=ROOT if title == "wasm/release" else new, env=env, timeout=INSTALL_LIMIT)


def _test(part, project, programs, environment):
    for lib in LIBS:
        tsc = ["node", FACE / "node_modules" / "typescript" / "bin" / "tsc", *TYPES, "--lib", lib]
        part.check(f"tsc --strict --lib {lib}", [*tsc, "types.ts"], cwd=project)
    strictest = [*tsc[:-1], "es2022", "--exactOptionalPropertyTypes", "--noUncheckedIndexedAccess"]
    part.check("tsc with the strictest options, without DOM", [*strictest, "strict-types.ts"], cwd=project)
    # In a run of its own, because pg's types bring in Node's, which the package must not need.
    _link_packages(project)
    part.check("tsc --strict with pg and OpenTelemetry", [*tsc, "--skipLibCheck", "engine-types.ts", "telemetry-types.ts"], cwd=project)
    vectors = ["node", "vectors.mjs", programs / "flow-server", new_report("javascript")]
    part.check("the vectors", vectors, cwd=project, timeout=TEST_LIMIT)
    _test_files(part, project, environment)
    # By an absolute path, npx would run the file itself.
    first_try = ["npx", "--yes", f"./{next(project.glob('*.tgz')).name}", "quickstart"]
    part.check("npx of the tarball", first_try, cwd=project, timeout=INSTALL_LIMIT, expect=says("    expose  the token is now second-value"))
    shutil.copy(ROOT / "examples" / "quickstart.mjs", project)
    tsc = ["node", FACE / "node_modules" / "typescript" / "bin" / "tsc", *TYPES, "--lib", LIBS[0], "--allowJs", "--checkJs"]
    part.check("types of examples/quickstart.mjs", [*tsc, "--types", "node", "--skipLibCheck", "quickstart.mjs"], cwd=project)
    program = [programs / "baokit-devserver", "node", "quickstart.mjs"]
    part.check("examples/quickstart.mjs", program, cwd=project, expect=says("rotated: version 1 -> 2"))


def _link_packages(project):
    for scope in ("@types", "@opentelemetry"):
        (project / "node_modules" / scope).symlink_to(FACE / "node_modules" / scope)


def _test_files(part, project, environment):
    for file in sorted(project.glob("*.test.mjs")):
        # One process, since the test of memory asks for the collector of its own.
        test = ["node", "--expose-gc", "--test-reporter=tap", file.name]
        part.tap(f"node --test, {file.name}", test, cwd=project, env=environment, timeout=TEST_LIMIT)


def _size(part, package):
    modules = [package / "wasm" / f"{name}_bg.wasm" for name in ("baokit", "service", "testing")]
    _, text = run(["node", "-e", BROTLI, *modules], timeout=60, quiet=True)
    found = re.findall(r"^(\S+)_bg.wasm (\d+) (\d+)$", text, re.MULTILINE)
    for name, raw, small in found:
        print(f"{name}: {raw} bytes, {small} ({int(small) / 1024:.1f} KB) after brotli")
    fits = any(name == "baokit" and int(small) < SIZE_LIMIT for name, _, small in found)
    part.verdict("the size of the client module", not fits and f"it must stay under {SIZE_LIMIT // 1024} KB after brotli")
