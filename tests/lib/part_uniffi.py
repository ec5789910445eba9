"""The part uniffi: the Kotlin library as users get it, but compiled as the tests are, and the Swift sources.

Generates both languages' sources, packs and installs the jar, and runs
the tests in a project outside the tree that finds nothing but that jar. All that is made lies in
target/uniffi, Maven's own repository too.
"""

import json
import re
import shutil
import tempfile
import time
from pathlib import Path

import built
import tools
from children import ROOT, CannotRun, run, server
from real_server import launcher
from report import says

FACE = ROOT / "bindings" / "uniffi"
BUILD = ROOT / "target" / "uniffi"
REPORT = ROOT / "target" / "vectors" / "kotlin.json"
MAVEN_LIMIT = 900
JAVA = 17
START_LIMIT = 30
# Each run compiles once: neither a process for later ones nor the best of the JVM's optimiser would pay.
JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
REPOSITORY = f"-Dmaven.repo.local={BUILD / 'm2'}"


def uniffi(part):
    """the Kotlin library in a new project; the Swift sources"""
    tools.system_package("mvn", "maven")
    _require_java()
    programs = built.programs("baokit-bindgen", "baokit-devserver", "flow-server")
    if install(part, programs):
        _swift(part, programs)
        _test(part, programs)
        _example(part, programs)


def install(part, programs):
    """Packs the jar, and installs it where the projects that use it look."""
    version = re.search(r'^version = "(.+)"$', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)[1]
    poms = [FACE / "kotlin" / "pom.xml", FACE / "kotlin-tests" / "pom.xml"]
    wrong = [str(pom) for pom in poms if f"<version>{version}</version>" not in pom.read_text()]
    part.verdict("the Maven projects have the workspace's version", wrong and f"{version} is not in {', '.join(wrong)}")

    environment = {"BAOKIT_BUILT": str(programs), "MAVEN_OPTS": " ".join([*JVM, REPOSITORY])}
    command = [FACE / "build", "kotlin"]
    if not part.check("bindings/uniffi/build kotlin", command, timeout=MAVEN_LIMIT, env=environment):
        return False
    jar = BUILD / "maven" / f"baokit-{version}.jar"
    print(f"kotlin: jar {jar.stat().st_size // 1024} KiB")
    return True


def _swift(part, programs):
    """Compiled where there is a compiler, else looked at."""
    if not part.check("bindings/uniffi/build swift", [FACE / "build", "swift"], env={"BAOKIT_BUILT": str(programs)}):
        return
    source = BUILD / "swift" / "baokit.swift"
    if shutil.which("swiftc"):
        modules = ["-Xcc", f"-fmodule-map-file={BUILD / 'swift' / 'baokitFFI.modulemap'}"]
        example = ROOT / "examples" / "quickstart.swift"
        part.check("swiftc", ["swiftc", "-typecheck", "-parse-as-library", *modules, "-I", BUILD / "swift", source, example])
        return
    text = source.read_text()
    promised = [
        "open class Client", "static func fromEnv(env:", "func read(uri: String, minVersion: UInt64? = nil, timeout: Seconds? = nil)async throws",
        "func rotate(uri: String, value: Value, mustExist: Bool = false, timeout: Seconds? = nil)async throws", "func exposeString()throws",
        "func versions(uri: String, timeout: Seconds? = nil)async throws", "enum BaokitError", "func initialize(shares: UInt8, threshold: UInt8",
    ]
    missing = [phrase for phrase in promised if phrase not in text]
    part.verdict("the Swift sources have the operations (there is no swiftc)", missing and f"missing: {missing}")


def _test(part, programs):
    """The tests in a project outside the tree, on the dev server, the real one and the flow server."""
    tools.python_pip()
    part.check("tests/openbao/fetch", ["tests/openbao/fetch", "2.7.2"])
    REPORT.parent.mkdir(parents=True, exist_ok=True)
    REPORT.unlink(missing_ok=True)
    flow_server = [programs / "flow-server", "--face", "kotlin", "--report", REPORT]
    with tempfile.TemporaryDirectory() as folder, server(flow_server) as (child, log):
        project = Path(folder) / "project"
        shutil.copytree(FACE / "kotlin-tests", project, ignore=shutil.ignore_patterns("target"))
        environment = {
            **launcher(),
            "BAOKIT_BAO": str(ROOT / "tests" / "openbao" / ".servers" / "2.7.2" / "bao"),
            "BAOKIT_DEVSERVER": str(programs / "baokit-devserver"),
            "BAOKIT_FLOWS": _address(child, log),
        }
        part.surefire("mvn test", [*_maven(), "--file", project, "test"], timeout=MAVEN_LIMIT, env=environment)
    _tally(part)


def _example(part, programs):
    """examples/kotlin on the dev server."""
    command = [*_maven(), "--quiet", "--file", ROOT / "examples" / "kotlin", "compile", "exec:java"]
    devserver = programs / "baokit-devserver"
    part.check("examples/kotlin", [devserver, *command], timeout=MAVEN_LIMIT, expect=says("rotated: version 1 -> 2"))


def _tally(part):
    """Prints how the vectors went; the test itself fails where one of them did."""
    if not REPORT.exists():
        part.verdict("the vectors' tally", "the flow server wrote none")
        return
    kinds = json.loads(REPORT.read_text())["kinds"]
    for kind, counts in sorted(kinds.items()):
        print(f"vectors, kotlin: {kind:<8} {counts['passed']:4} passed, {counts['failed']} failed, "
              f"{counts['skipped']} skipped, {counts['missing']} missing")
    bad = sum(counts["failed"] + counts["missing"] + counts["skipped"] for counts in kinds.values())
    part.verdict("the vectors' tally", bad and f"{bad} failed, missing or skipped")


def _maven():
    """Maven without questions, colours and progress; what it downloads must have the right checksum."""
    quiet = ["--batch-mode", "--no-transfer-progress", "-Dstyle.color=never", "-Djansi.mode=strip"]
    once = ["env", f"MAVEN_OPTS={' '.join(JVM)}", "mvn", "-Dkotlin.compiler.daemon=false"]
    return [*once, *quiet, "--strict-checksums", REPOSITORY]


def _require_java():
    """Maven's Java, which is not always the system's: JAVA_HOME may name another."""
    status, text = run(["mvn", "--version"], timeout=60, quiet=True)
    found = re.search(r"^Java version: (?:1\.)?(\d+)", text, re.MULTILINE)
    if status != 0 or not found or int(found[1]) < JAVA:
        has = f"runs on Java {found[1]}" if found else "finds no Java"
        raise CannotRun(f"Maven {has}, and the Kotlin library needs {JAVA} or later: install a JDK such as the package "
                        f"openjdk-{JAVA}-jdk-headless, and if there are several let JAVA_HOME name it")


def _address(child, log):
    """Where a server of ours listens: its first line says so."""
    end = time.monotonic() + START_LIMIT
    while time.monotonic() < end and child.poll() is None:
        found = re.match(r"listening (?:on )?(http://\S+)\n", log.read_text())
        if found:
            return found[1]
        time.sleep(0.05)
    raise CannotRun(f"{child.args[0]} did not start:\n{log.read_text()[-2000:]}")
