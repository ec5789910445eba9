"""Tests the Swift package from applications' projects, and the generated sources that were released before it."""

import plistlib
import re
import shutil
import sys
import tempfile
from pathlib import Path

import built
import commands
import part_lint
import swift
from children import ROOT, output, run
from released_servers import released_servers
from report import Part, says
from servers import flow_server, listening

SOURCE = ROOT / "bindings" / "uniffi" / "swift"
RELEASED = ROOT / "tests" / "released" / "swift" / "quickstart.swift"
# The commits that have a program `released_COMMIT.swift`, each with its own target below.
RELEASES = ("9a56cf04", "e79e3c5a", "71c713b8", "74c0880d", "31710796", "7891dbf9")
ROTATED = says("rotated: version 1 -> 2")
TEST_CASE = re.compile(r"^Test Case '(.+)' (passed|failed|skipped) \(", re.MULTILINE)
QUICKSTARTS = """// swift-tools-version: 6.0
import PackageDescription

let baokit = Target.Dependency.product(name: "Baokit", package: "baokit")
let package = Package(
    name: "Quickstarts",
    platforms: [.macOS(.v12)],
    dependencies: [.package(path: "{package}")],
    targets: [
        .executableTarget(name: "Example", dependencies: [baokit]),
        .executableTarget(name: "Released", dependencies: [baokit], swiftSettings: [.swiftLanguageMode(.v5)]),
        .executableTarget(name: "Released9a56cf04", dependencies: [baokit]),
        .executableTarget(name: "Releasede79e3c5a", dependencies: [baokit]),
        .executableTarget(name: "Released71c713b8", dependencies: [baokit]),
        .executableTarget(name: "Released74c0880d", dependencies: [baokit]),
        .executableTarget(name: "Released31710796", dependencies: [baokit]),
        .executableTarget(name: "Released7891dbf9", dependencies: [baokit]),
    ]
)
"""


def swift_toolchain(part: Part) -> None:
    """installs Swift, unless the system has it"""
    part.check("swiftc", swift.command("swiftc", "--version"))


def swift_package(part: Part) -> None:
    """the Swift package in new projects, in language modes 5 and 6, with the shared vectors"""
    binaries = built.programs("baokit-bindgen", "baokit-devserver")
    with tempfile.TemporaryDirectory() as folder, released_servers() as servers:
        _xctest(part, binaries, Path(folder), servers["RELEASED_REAL_URL"])
        if part.pattern:
            return
        _format(part)
        _privacy_manifest(part)
        _quickstarts(part, binaries, Path(folder), servers)
        _generated_sources(part, binaries, Path(folder))


def _format(part: Part) -> None:
    files = [name for name in part_lint.new_files(".swift") if not name.startswith("tests/released/")]
    part.check("swift-format", [*swift.formatter(), "lint", "--strict", "--configuration", SOURCE / ".swift-format", *files])


def _xctest(part: Part, binaries: Path, folder: Path, real_url: str) -> None:
    project = SOURCE / "tests"
    swift.build(project, "--build-tests")
    test = swift.command(swift.SCRATCH / "debug" / "BaokitTestsPackageTests.xctest")
    if part.pattern:
        # XCTest takes only full names, such as `Module.Class/testName`, but prints `Class.testName`.
        listed = re.findall(r"^\S+/\S+$", output([*test, "--list-tests"]), re.MULTILINE)
        names = [name for name in listed if part.pattern in name or part.pattern in name.replace("/", ".")]
        if not names:
            return
        test.append(",".join(names))
    pair = [folder / "certificate.pem", folder / "key.pem"]
    create = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=untrusted"]
    part.check("an untrusted certificate", [*create, "-out", pair[0], "-keyout", pair[1]], quiet=True)
    with flow_server(part, "swift") as flows, listening([sys.executable, project / "faults.py", *pair]) as faults:
        environment = {"BAOKIT_FLOWS": flows, "BAOKIT_FAULTS": faults, "BAOKIT_REAL_URL": real_url}
        environment["BAOKIT_URI_JOIN"] = str(ROOT / "tests" / "vectors" / "uri_join.json")
        status, text = run([binaries / "baokit-devserver", *test], timeout=swift.LIMIT, env=environment)
    cases = TEST_CASE.findall(text)
    Part.matches += len(cases)
    for name, outcome in cases:
        part.verdict(name, outcome != "passed" and outcome)
    part.verdict("XCTest", (status != 0 or not cases) and f"exit status {status}")


def _privacy_manifest(part: Part) -> None:
    """Checks that SwiftPM bundles the manifest from the assembled package, and that it gives a reason for `stat`."""
    bundled = [*(swift.SCRATCH / "debug").glob("baokit_Baokit.*/**/PrivacyInfo.xcprivacy")]
    apis = [api for path in bundled for api in plistlib.loads(path.read_bytes())["NSPrivacyAccessedAPITypes"]]
    reasons = {api["NSPrivacyAccessedAPIType"]: api["NSPrivacyAccessedAPITypeReasons"] for api in apis}
    is_declared = reasons.get("NSPrivacyAccessedAPICategoryFileTimestamp")
    part.verdict("PrivacyInfo.xcprivacy", not is_declared and "it isn't bundled, or gives no reason for file timestamps")


def _quickstarts(part: Part, binaries: Path, folder: Path, servers: dict[str, str]) -> None:
    """Runs the example and the released programs. The released quickstart gets an import, and uses language mode 5."""
    project = folder / "quickstarts"
    for name in ("Example", "Released", *(f"Released{commit}" for commit in RELEASES)):
        (project / "Sources" / name).mkdir(parents=True)
    (project / "Package.swift").write_text(QUICKSTARTS.format(package=swift.PACKAGE))
    shutil.copy(ROOT / "examples" / "quickstart.swift", project / "Sources" / "Example" / "main.swift")
    (project / "Sources" / "Released" / RELEASED.name).write_text("import Baokit\n" + RELEASED.read_text())
    for commit in RELEASES:
        shutil.copy(RELEASED.with_name(f"released_{commit}.swift"), project / "Sources" / f"Released{commit}")
    executables = swift.build(project)
    for name, prefix in {"Example": commands.TWO_VARIABLES, "Released": []}.items():
        part.check(name, [binaries / "baokit-devserver", *prefix, *swift.command(executables / name)], expect=ROTATED)
    for commit in RELEASES:
        executable = swift.command(executables / f"Released{commit}")
        part.check(f"released_{commit}.swift", executable, env=servers, expect=says(f"released {commit}: ok"))


def _generated_sources(part: Part, binaries: Path, folder: Path) -> None:
    """Compiles the released quickstart with the generated sources, and runs it on the Rust transport."""
    generate = [ROOT / "bindings" / "uniffi" / "build", "swift"]
    part.require("bindings/uniffi/build swift", generate, env={"BAOKIT_BUILT": str(binaries)})
    generated, library, executable = ROOT / "target" / "uniffi" / "swift", binaries / "deps", folder / "released"
    module = ["-Xcc", f"-fmodule-map-file={generated / 'baokitFFI.modulemap'}", f"-I{generated}"]
    link = [f"-L{library}", "-lbaokit_uniffi", "-Xlinker", "-rpath", "-Xlinker", str(library)]
    sources = [generated / "baokit.swift", RELEASED]
    if part.check("swiftc", swift.command("swiftc", "-parse-as-library", "-wmo", *module, *link, *sources, "-o", executable)):
        part.check("the generated sources", [binaries / "baokit-devserver", *swift.command(executable)], expect=ROTATED)
