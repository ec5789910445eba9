"""What cargo builds for the tests: with the same features for every part. A package that is built by itself gets
dependencies of its own, with fewer features, and each of the parts would compile them anew.

clippy lints along the way: its driver is the compiler with the lints, so that nothing is checked in a build of its own.
"""

import functools
import json
import re
from pathlib import Path

import rust_version
import tools
from children import ROOT, CannotRun, run

# Off by default are the native client's policy enforcement and router, its second cryptography, and what writes Kotlin and
# Swift.
WORKSPACE = ("--workspace", "--features", "baokit/axum,baokit/ring,baokit-uniffi/cli", "--locked")
# What the client in Rust and in Python is made of, and its tests. With baokit-features they get the dependencies that the
# whole workspace has.
CLIENT = [
    "baokit", "baokit-cli", "baokit-core", "baokit-core-testing", "baokit-devserver", "baokit-docs", "baokit-features",
    "baokit-python", "baokit-python-testing", "baokit-service", "baokit-vectors", "quickstart",
]
CLIENT_SCOPE = (*(word for name in CLIENT for word in ("-p", name)), "--features", "baokit/axum,baokit/ring", "--locked")
KINDS = ["--lib", "--bins", "--tests"]  # The suite `docs` has the doc tests.
LINTED = {"RUSTC_WORKSPACE_WRAPPER": "clippy-driver", **rust_version.clippy_settings()}
RUSTDOC = ROOT / "tests" / "lib" / "rustdoc"
LIMIT = 1800


def test(part, packages, *arguments, scope=WORKSPACE, **options):
    """Runs the test programs of packages, those that `packages` says yes to, each in its package's folder as cargo does."""
    messages, wrong = build(scope)
    if wrong:
        part.verdict("the tests are built", wrong)
        return
    programs = [one for one in messages if one.get("executable") and one["profile"]["test"] and one["target"]["kind"] != ["bench"]]
    before = part.passed + part.failed
    for one in sorted(programs, key=lambda one: one["package_id"]):
        folder = Path(one["manifest_path"]).parent
        package = one["package_id"].rsplit("#", 1)[1].split("@")[0]
        if packages(package if not package[0].isdigit() else folder.name):
            command = [one["executable"], *arguments]
            part.libtest(f"{package} {one['target']['name']}", command, cwd=folder, may_be_empty=True, **options)
    if part.passed + part.failed == before and not part.pattern:
        part.verdict(" ".join(["the Rust tests", *arguments]), "no test ran: the packages and filters select none")


def lint(part, scope):
    """clippy has nothing to say of these packages."""
    messages, wrong = build(scope)
    findings = sum(one["reason"] == "compiler-message" for one in messages)
    part.verdict("clippy", wrong or (rust_version.is_strict() and findings and f"{findings} findings"))


def findings(text):
    """What is wrong with the output of a build with LINTED."""
    return rust_version.is_strict() and re.search(r"generated \d+ warning", text) and "clippy has findings"


@functools.cache
def build(scope):
    """Compiles and lints packages and their tests, once in a run. Returns what cargo tells programs, and what is wrong."""
    tools.rustup_component("clippy", ["clippy-driver", "--version"])
    # `cargo test` would also compile a test harness for each target with `test = false`, such as the Python module.
    examples = ["--examples"] if scope == WORKSPACE else []
    command = ["cargo", "build", *scope, *KINDS, *examples, "--message-format=json"]
    status, text = run(command, timeout=LIMIT, env=LINTED)
    messages = [json.loads(line) for line in text.splitlines() if line.startswith('{"reason":')]
    for one in messages:
        # cargo repeats what was said of a package that it does not compile again.
        if one["reason"] == "compiler-message":
            print(one["message"]["rendered"], flush=True)
    return messages, status != 0 and ("it took too long" if status is None else f"exit status {status}")


def documentation(part):
    """The documentation of the libraries is in order, and its examples work."""
    test = ["cargo", "test", "--doc", "--no-fail-fast", *WORKSPACE]
    rustdoc = {"RUSTDOC": str(RUSTDOC)}
    part.libtest("cargo test --doc", test, env={**LINTED, **rustdoc})


# With a test among the targets cargo gives dependencies the features that tests need, as they were built already.
ANY_TEST = ["--test", "errors"]


def module():
    """The Rust half of the Python package, as a library that the interpreter loads."""
    command = ["cargo", "build", *CLIENT_SCOPE, *ANY_TEST, "--lib", "--message-format=json-render-diagnostics"]
    status, text = run(command, timeout=LIMIT, env=LINTED)
    if status != 0:
        raise CannotRun("the Python module could not be built")
    return Path(re.findall(r'"([^"]+/lib_baokit\.(?:so|dylib))"', text)[-1])


def programs(*names, kind="--bin"):
    """The folder of programs of the workspace, with these in it."""
    targets = [word for name in names for word in (kind, name)]
    if "baokit-bindgen" in names:
        # The generator reads the library, which Cargo copies to this folder only if it is a target.
        targets.append("--lib")
    status, _ = run(["cargo", "build", *WORKSPACE, *ANY_TEST, *targets], timeout=LIMIT, env=LINTED)
    if status != 0:
        raise CannotRun(f"{', '.join(names)} could not be built")
    return tools.target_folder() / "debug"


def program(name):
    """Builds a binary of the workspace, and returns its path."""
    return programs(name) / name


def example(name):
    """Builds an example of the workspace, and returns its path."""
    return programs(name, kind="--example") / "examples" / name
