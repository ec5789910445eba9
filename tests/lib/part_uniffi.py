"""The part uniffi: the Kotlin library as users get it, but compiled as the tests are.

Generates the sources, packs and installs the jar, and runs
the tests in a project outside the tree that finds nothing but that jar. All that is made lies in
target/uniffi, Maven's own repository too.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import sys
import tempfile
import time
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import built
import swift
import tools
from children import ROOT, CannotRun, run, server
from real_server import launcher
from report import Part, says

FACE = ROOT / "bindings" / "uniffi"
BUILD = ROOT / "target" / "uniffi"
REPORTS = ROOT / "target" / "vectors"
OKHTTP_5 = "-Dokhttp.version=5.3.2"
# The tests that run on the mobile library in CI. The nightly suite `kotlin-1.9` runs more.
ON_MOBILE = "VectorsTest,OkHttpTest,OkHttpConnectionTest,IdleConnectionTest,CallbacksTest,LoadTest,IdentityTest,WaitingTest"
MAVEN_LIMIT = 900
JAVA = 17
START_LIMIT = 30
# Each run compiles once: neither a process for later ones nor the best of the JVM's optimiser would pay.
JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
REPOSITORY = f"-Dmaven.repo.local={BUILD / 'm2'}"
JAVA_APP_OUTPUT = "1 value 200 false SECRET_NOT_FOUND, observed SECRET_NOT_FOUND and 0 failovers"
JDKS = {"8": "8.0.472", "25": "25.0.2"}
# The jars that every application needs.
REQUIRED_JARS = ("baokit-", "jna-", "kotlin-stdlib-", "kotlinx-coroutines-")


def uniffi(part):
    """the Kotlin library in a new project, with the Rust transport and with OkHttp"""
    tools.system_package("mvn", "maven")
    _require_java()
    programs = built.programs("baokit-bindgen", "baokit-devserver", "flow-server")
    if install(part, programs):
        _test(part, programs)
        _example(part, programs)
        _modular_app(part, programs)


def jvms(part: Part) -> None:
    """the jar on Java 8 and 25, and without a writable folder; the Javadoc jar; needs micromamba"""
    tools.system_package("mvn", "maven")
    _require_java()
    programs = built.programs("baokit-bindgen", "baokit-devserver")
    if "uniffi" in part.finished or install(part, programs):
        with _java_app(part) as (project, jars):
            if jars:
                _optional_modules(part, programs, project, jars)
                _java_8(part, programs, project, _required(jars))
                _native_access(part, programs, project, _required(jars))
                _read_only(part, programs, project, _required(jars))
        javadoc(part)


def javadoc(part: Part) -> Path | None:
    """Builds the Javadoc jar after `build kotlin`, and returns its path."""
    environment = {"MAVEN_OPTS": REPOSITORY}
    if not part.check("bindings/uniffi/build javadoc", [FACE / "build", "javadoc"], env=environment):
        return None
    jar = BUILD / "maven" / f"baokit-{_version()}-javadoc.jar"
    pages = {f"org/baokit/{name}.html" for name in ("BlockingClient", "BlockingSys", "UncheckedClient", "KeptDataSource")}
    with zipfile.ZipFile(jar) as archive:
        part.verdict("the Javadoc jar has the Java classes", ", ".join(sorted(pages - set(archive.namelist()))))
    return jar


def install(part, programs):
    """Packs the jar, and installs it where the projects that use it look."""
    version = _version()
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
        "BAOKIT_TELEMETRY": str(ROOT / "tests" / "telemetry" / "expected.json"),
        "BAOKIT_LIBRARY": "mobile" if is_mobile else "desktop",
    }
    if is_mobile:
        # JNA prefers a library on this path to the one in the jar.
        environment["LD_LIBRARY_PATH"] = str(swift.mobile_library())
        if sys.platform == "darwin":
            # macOS removes its equivalent of that variable on the way through `env` and `sh`.
            command = [*command, f"-Djna.library.path={environment['LD_LIBRARY_PATH']}"]
    with server([programs / "flow-server", "--face", face, "--report", report]) as (child, log):
        environment["BAOKIT_FLOWS"] = _address(child, log)
        part.surefire(f"mvn test, {face}", command, timeout=MAVEN_LIMIT, env=environment)
    _tally(part, face, report)


def _example(part, programs):
    """examples/kotlin and examples/java on the dev server."""
    for example, printed in (("examples/kotlin", "rotated: version 1 -> 2"), ("examples/java", "rotated to version 2")):
        command = [programs / "baokit-devserver", *_maven(), "--quiet", "--file", ROOT / example, "compile", "exec:java"]
        part.check(example, command, timeout=MAVEN_LIMIT, expect=says(printed))


@contextmanager
def _java_app(part: Part) -> Iterator[tuple[Path, list[Path]]]:
    """Compiles java-app outside the tree. Yields its folder and its jars, which are none if that failed."""
    with tempfile.TemporaryDirectory() as folder:
        project = Path(shutil.copytree(FACE / "java-app", Path(folder) / "app", ignore=shutil.ignore_patterns("target")))
        listed = project / "jars"
        goals = ["compile", "dependency:build-classpath", f"-Dmdep.outputFile={listed}", f"-Dbaokit.version={_version()}"]
        compiled = part.check("java-app compiles", [*_maven(), "--quiet", "--file", project, *goals], timeout=MAVEN_LIMIT)
        yield project, [Path(jar) for jar in listed.read_text().split(os.pathsep)] if compiled else []


def _modular_app(part: Part, programs: Path) -> None:
    """Runs java-app on the module path, without the optional dependencies."""
    with _java_app(part) as (project, jars):
        if not jars:
            return
        java = [programs / "baokit-devserver", "java", *JVM, "--module-path"]
        required = _path(project, _required(jars))
        # Without the descriptor, the jar would be an automatic module of the same name.
        part.check("the module baokit", [*java[1:], required, "--describe-module", "baokit"], expect=says("exports org.baokit"))
        part.check("java-app as a module", [*java, required, "--module", "app/app.Main"], expect=says(JAVA_APP_OUTPUT))


def _optional_modules(part: Part, programs: Path, project: Path, jars: list[Path]) -> None:
    command = [programs / "baokit-devserver", "java", *JVM, "--module-path", _path(project, jars)]
    command += ["--add-modules", "okhttp3,com.zaxxer.hikari,io.opentelemetry.api", "--module", "app/app.Extras"]
    # The pool gets as far as looking for a JDBC driver.
    part.check("OkHttp, HikariCP and OpenTelemetry as modules", command, expect=says("No suitable driver"))


def _java_8(part: Part, programs: Path, project: Path, jars: list[Path]) -> None:
    jdk, classes = _jdk("8"), project / "java-8"
    classes.mkdir()
    path = os.pathsep.join(map(str, [classes, *jars]))
    source = project / "src" / "main" / "java" / "app" / "Main.java"
    if part.check("javac 8", [jdk / "javac", "-cp", path, "-d", classes, source]):
        command = [programs / "baokit-devserver", jdk / "java", "-cp", path, "app.Main"]
        part.check("java-app on Java 8", command, expect=says(JAVA_APP_OUTPUT))


def _native_access(part: Part, programs: Path, project: Path, jars: list[Path]) -> None:
    """The README's options suffice on a JVM that denies native access, as a future JDK will."""
    java, path = [programs / "baokit-devserver", _jdk("25") / "java", "--illegal-native-access=deny"], _path(project, jars)
    on_class_path = ["--enable-native-access=ALL-UNNAMED", "-cp", path, "app.Main"]
    part.check("Java 25, class path", [*java, *on_class_path], expect=says(JAVA_APP_OUTPUT))
    on_module_path = ["--enable-native-access=com.sun.jna", "--module-path", path, "--module", "app/app.Main"]
    part.check("Java 25, module path", [*java, *on_module_path], expect=says(JAVA_APP_OUTPUT))
    _fails_with_advice(part, "Java 25 without native access", [*java, "-cp", path, "app.Main"])


def _read_only(part: Part, programs: Path, project: Path, jars: list[Path]) -> None:
    """The README's options suffice without a temporary folder or a cache."""
    # Not even root can create a folder below a file.
    unwritable, libraries = project / "pom.xml" / "tmp", project / "libraries"
    java = ["env", f"XDG_CACHE_HOME={unwritable}", programs / "baokit-devserver", "java", f"-Djava.io.tmpdir={unwritable}"]
    java += [f"-Duser.home={unwritable}", "-cp", _path(project, jars)]
    _fails_with_advice(part, "no writable folder", [*java, "app.Main"])
    libraries.mkdir()
    part.check("jna.tmpdir", [*java, f"-Djna.tmpdir={libraries}", "app.Main"], expect=says(JAVA_APP_OUTPUT))
    system = next((BUILD / "native").iterdir()).name
    for jar in jars:
        with zipfile.ZipFile(jar) as archive:
            for name in archive.namelist():
                if Path(name).parent.name == system:
                    (libraries / Path(name).name).write_bytes(archive.read(name))
    unpacked = [f"-Djna.boot.library.path={libraries}", f"-Djna.library.path={libraries}"]
    part.check("unpacked libraries", [*java, *unpacked, "app.Main"], expect=says(JAVA_APP_OUTPUT))


def _fails_with_advice(part: Part, title: str, command: list[str | Path]) -> None:
    _, text = run(command, timeout=MAVEN_LIMIT, quiet=True)
    part.verdict(f"{title}: the error has advice", "baokit can't load its native library" not in text and f"it is {text[-2000:]!r}")


def _jdk(version: str) -> Path:
    """Installs a JDK from conda-forge, and returns the folder of its commands."""

    def create(folder: Path) -> None:
        installer = shutil.which("micromamba") or shutil.which("conda")
        if not installer:
            raise CannotRun(f"micromamba is missing: install it, because JDK {version} comes from conda-forge")
        options = ["--quiet", "--yes", "--override-channels", "--channel=conda-forge", "--prefix", folder / "env"]
        tools._install([installer, "create", *options, f"openjdk={JDKS[version]}"])

    return tools._cached(f"openjdk-{JDKS[version]}", [], create) / "env" / "bin"


def _required(jars: list[Path]) -> list[Path]:
    return [jar for jar in jars if jar.name.startswith(REQUIRED_JARS)]


def _path(project: Path, jars: list[Path]) -> str:
    return os.pathsep.join(map(str, [project / "target" / "classes", *jars]))


def _version() -> str:
    return re.search(r'^version = "(.+)"$', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)[1]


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
