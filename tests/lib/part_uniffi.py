"""The part uniffi: the Kotlin library as users get it, but compiled as the tests are.

Generates the sources, packs and installs the jar, and runs
the tests in a project outside the tree that finds nothing but that jar. All that is made lies in
target/uniffi, Maven's own repository too.
"""

import json
import re
import shutil
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

import built
import swift
import tools
from children import ROOT, CannotRun, run, server
from real_server import launcher
from report import says

FACE = ROOT / "bindings" / "uniffi"
BUILD = ROOT / "target" / "uniffi"
REPORTS = ROOT / "target" / "vectors"
OKHTTP_5 = "-Dokhttp.version=5.3.2"
# The tests that run on the mobile library in CI. The nightly suite `kotlin-1.9` runs more.
ON_MOBILE = "VectorsTest,OkHttpTest,OkHttpConnectionTest,IdleConnectionTest,CallbacksTest,LoadTest,IdentityTest"
MAVEN_LIMIT = 900
JAVA = 17
START_LIMIT = 30
# Each run compiles once: neither a process for later ones nor the best of the JVM's optimiser would pay.
JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
REPOSITORY = f"-Dmaven.repo.local={BUILD / 'm2'}"


def uniffi(part):
    """the Kotlin library in a new project, with the Rust transport and with OkHttp"""
    tools.system_package("mvn", "maven")
    _require_java()
    programs = built.programs("baokit-bindgen", "baokit-devserver", "flow-server")
    if install(part, programs):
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


def _test(part, programs):
    """The tests in a project outside the tree, on the dev server, the real one and the flow server."""
    with test_project(part) as project:
        run_tests(part, programs, "kotlin", [*project, "-Dtest=*Test,!LoadTest", "test"])
        # Two JVMs, because the vectors mostly wait.
        mobile = [*project, OKHTTP_5, f"-Dtest={ON_MOBILE}", "-DforkCount=2", "surefire:test"]
        run_tests(part, programs, "kotlin-okhttp", mobile, is_mobile=True)


@contextmanager
def test_project(part):
    """Copies the tests out of the tree, and yields the Maven command for them."""
    tools.python_pip()
    part.check("tests/openbao/fetch", ["tests/openbao/fetch", "2.7.2"])
    with tempfile.TemporaryDirectory() as folder:
        project = Path(folder) / "project"
        shutil.copytree(FACE / "kotlin-tests", project, ignore=shutil.ignore_patterns("target"))
        yield [*_maven(), "--file", project]


def run_tests(part, programs, face, command, is_mobile=False):
    """Runs the tests on the jar's library, or on the mobile one, whose default transport is OkHttp."""
    report = REPORTS / f"{face}.json"
    REPORTS.mkdir(parents=True, exist_ok=True)
    report.unlink(missing_ok=True)
    environment = {
        **launcher(),
        "BAOKIT_BAO": str(ROOT / "tests" / "openbao" / ".servers" / "2.7.2" / "bao"),
        "BAOKIT_DEVSERVER": str(programs / "baokit-devserver"),
        "BAOKIT_LIBRARY": "mobile" if is_mobile else "desktop",
    }
    if is_mobile:
        # JNA prefers a library on this path to the one in the jar.
        environment["LD_LIBRARY_PATH"] = str(swift.mobile_library())
    with server([programs / "flow-server", "--face", face, "--report", report]) as (child, log):
        environment["BAOKIT_FLOWS"] = _address(child, log)
        part.surefire(f"mvn test, {face}", command, timeout=MAVEN_LIMIT, env=environment)
    _tally(part, face, report)


def _example(part, programs):
    """examples/kotlin on the dev server."""
    command = [*_maven(), "--quiet", "--file", ROOT / "examples" / "kotlin", "compile", "exec:java"]
    devserver = programs / "baokit-devserver"
    part.check("examples/kotlin", [devserver, *command], timeout=MAVEN_LIMIT, expect=says("rotated: version 1 -> 2"))


def _tally(part, face, report):
    """Prints how the vectors went; the test itself fails where one of them did."""
    if not report.exists():
        part.verdict("the vectors' tally", "the flow server wrote none")
        return
    kinds = json.loads(report.read_text())["kinds"]
    for kind, counts in sorted(kinds.items()):
        print(f"vectors, {face}: {kind:<8} {counts['passed']:4} passed, {counts['failed']} failed, "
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
