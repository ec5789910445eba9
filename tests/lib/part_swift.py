"""Tests the Swift package from applications' projects, and the generated sources without it."""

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
from report import Part, says
from servers import flow_server, listening, real_server

SOURCE = ROOT / "bindings" / "uniffi" / "swift"
SOURCES_EXAMPLE = ROOT / "examples" / "quickstart_sources.swift"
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
        .executableTarget(name: "Mode5", dependencies: [baokit], swiftSettings: [.swiftLanguageMode(.v5)]),
    ]
)
"""


def swift_toolchain(part: Part) -> None:
    """installs Swift, unless the system has it"""
    part.check("swiftc", swift.command("swiftc", "--version"))


def swift_package(part: Part) -> None:
    """the Swift package in new projects, in language modes 5 and 6, with the shared vectors"""
    binaries = built.programs("baokit-bindgen", "baokit-devserver")
    with tempfile.TemporaryDirectory() as folder, real_server() as real_url:
        _xctest(part, binaries, Path(folder), real_url)
        if part.pattern:
            return
        _format(part)
        _privacy_manifest(part)
        _quickstarts(part, binaries, Path(folder))
        _generated_sources(part, binaries, Path(folder))


def _format(part: Part) -> None:
    files = part_lint.new_files(".swift")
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


def _quickstarts(part: Part, binaries: Path, folder: Path) -> None:
    """Runs both examples on the package. That of the generated sources gets an import, and uses language mode 5."""
    project = folder / "quickstarts"
    for name in ("Example", "Mode5"):
        (project / "Sources" / name).mkdir(parents=True)
    (project / "Package.swift").write_text(QUICKSTARTS.format(package=swift.PACKAGE))
    shutil.copy(ROOT / "examples" / "quickstart.swift", project / "Sources" / "Example" / "main.swift")
    (project / "Sources" / "Mode5" / SOURCES_EXAMPLE.name).write_text("import Baokit\n" + SOURCES_EXAMPLE.read_text())
    executables = swift.build(project)
    for name, prefix in {"Example": commands.TWO_VARIABLES, "Mode5": []}.items():
        part.check(name, [binaries / "baokit-devserver", *prefix, *swift.command(executables / name)], expect=ROTATED)


def _generated_sources(part: Part, binaries: Path, folder: Path) -> None:
    """Compiles the generated sources with their example, and runs it on the Rust transport."""
    generate = [ROOT / "bindings" / "uniffi" / "build", "swift"]
    part.require("bindings/uniffi/build swift", generate, env={"BAOKIT_BUILT": str(binaries)})
    generated, library, executable = ROOT / "target" / "uniffi" / "swift", binaries, folder / "quickstart"
    module = ["-Xcc", f"-fmodule-map-file={generated / 'baokitFFI.modulemap'}", f"-I{generated}"]
    link = [f"-L{library}", "-lbaokit_uniffi", "-Xlinker", "-rpath", "-Xlinker", str(library)]
    sources = [generated / "baokit.swift", SOURCES_EXAMPLE]
    if part.check("swiftc", swift.command("swiftc", "-parse-as-library", "-wmo", *module, *link, *sources, "-o", executable)):
        part.check("the generated sources", [binaries / "baokit-devserver", *swift.command(executable)], expect=ROTATED)
