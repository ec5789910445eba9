"""The part uniffi: the Kotlin library as users get it, but compiled as the tests are.

Generates the sources, packs and installs the jar, and runs
the tests in a project outside the tree that finds nothing but that jar. All that is made lies in
target/uniffi, Maven's own repository too.
"""

import atexit
import functools
import os
import shutil
import sys
import tempfile
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import built
import commands
import jvm
import jvm_packaging
import part_guide
import repository
import servers
import swift
from children import ROOT, run
from jvm import BINDING, BUILD, MAVEN
from report import Part, says

OKHTTP_5 = "-Dokhttp.version=5.3.2"
# The tests that run on the mobile library in CI. The nightly suite `kotlin-1.9` runs more.
ON_MOBILE = "VectorsTest,OkHttpTest,OkHttpConnectionTest,IdleConnectionTest,CallbacksTest,LoadTest,IdentityTest,WaitingTest"
# The excluded classes also test settings that only the Rust transport accepts.
ON_KOTLIN_1_9 = "*Test,!CallsTest,!BadInputTest,!ArgumentsTest"
JAVA_APP_OUTPUT = "1 value 200 false SECRET_NOT_FOUND, observed SECRET_NOT_FOUND and 0 failovers"
# The jars that every application needs.
REQUIRED_JARS = ("baokit-", "jna-", "kotlin-stdlib-", "kotlinx-coroutines-")


def uniffi(part):
    """the Kotlin library in a new project, with the Rust transport and with OkHttp"""
    jvm.install_jar()
    project = _test_project()
    _run_tests(part, project, "kotlin", "-Dtest=*Test,!LoadTest", "test")
    # Two JVMs, because the vectors mostly wait.
    _run_tests(part, project, "kotlin-okhttp", OKHTTP_5, f"-Dtest={ON_MOBILE}", "-DforkCount=2", "surefire:test")
    if part.pattern:
        return
    jvm.check_stale_patch(part)
    commands.follow(part)
    part_guide.java(part)
    _modular_app(part, built.programs("baokit-devserver"))


def oldest_kotlin(part: Part) -> None:
    """the Kotlin and Java tests with Kotlin 1.9's compiler and standard library, OkHttp 4 and the mobile library"""
    jvm.install_jar()
    with tempfile.TemporaryDirectory() as folder:
        project = jvm.copy_project(BINDING / "kotlin-tests", folder)
        # That compiler needs an older JDK, which lacks the CAs that the system has added.
        trust = f"-Djavax.net.ssl.trustStore={jvm.default_home() / 'lib' / 'security' / 'cacerts'}"
        arguments = ["-Dkotlin.version=1.9.25", trust, f"-Dtest={ON_KOTLIN_1_9}", "test"]
        _run_tests(part, project, "kotlin-1.9", *arguments, JAVA_HOME=str(jvm.home("17")))


def jvms(part: Part) -> None:
    """the jar on Java 8 and 25, without a writable folder, and after R8, ProGuard and jlink; the Javadoc jar"""
    jvm.install_jar()
    programs = built.programs("baokit-devserver")
    with java_app(part) as (project, jars):
        _optional_modules(part, programs, project, jars)
        _java_8(part, programs, project, _required(jars))
        _native_access(part, programs, project, _required(jars))
        _read_only(part, programs, project, _required(jars))
        # Kotlin's standard library depends on these. Only shrinkers read them.
        annotations = [jar for jar in jars if jar.name.startswith("annotations-")]
        for package in (jvm_packaging.r8, jvm_packaging.proguard, jvm_packaging.jlink):
            command = [programs / "baokit-devserver", *package(part, project, _required(jars) + annotations)]
            part.check(f"java-app after {package.__name__}", command, expect=says(JAVA_APP_OUTPUT))
    javadoc(part)


def javadoc(part: Part) -> Path:
    """Builds the Javadoc jar after `build kotlin`, and returns its path."""
    part.require("bindings/uniffi/build javadoc", [BINDING / "build", "javadoc"], env={"MAVEN_OPTS": jvm.REPOSITORY})
    jar = BUILD / "maven" / f"baokit-{repository.version()}-javadoc.jar"
    pages = {f"org/baokit/{name}.html" for name in ("BlockingClient", "BlockingSys", "UncheckedClient", "KeptDataSource")}
    with zipfile.ZipFile(jar) as archive:
        part.verdict("the Javadoc jar has the Java classes", ", ".join(sorted(pages - set(archive.namelist()))))
    return jar


def test_class_path(part: Part) -> list[Path]:
    """Returns the classes of kotlin-tests and their jars. They are compiled once in a run."""
    jvm.install_jar()
    classes = _test_project() / "target" / "test-classes"
    goals = [] if classes.exists() else ["test-compile"]
    return [classes, *jvm.class_path(part, _test_project(), *goals)]


@functools.cache
def _test_project() -> Path:
    """Returns a copy of kotlin-tests, which is removed at the end of the run."""
    folder = tempfile.mkdtemp()
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return jvm.copy_project(BINDING / "kotlin-tests", folder)


def _run_tests(part, project, face, *arguments, **variables):
    """Runs the tests of `kotlin` on the jar's library, and the others on the mobile one, whose default transport is OkHttp."""
    command, is_mobile = [*MAVEN, "--file", project, *arguments], face != "kotlin"
    environment = {
        **servers.launcher(),
        "BAOKIT_BAO": str(servers.BAO),
        "BAOKIT_DEVSERVER": str(built.program("baokit-devserver")),
        "BAOKIT_TELEMETRY": str(ROOT / "tests" / "telemetry" / "expected.json"),
        "BAOKIT_THREAD_LIMIT": str(ROOT / "tests" / "platforms" / "thread_limit.c"),
        "BAOKIT_URI_JOIN": str(ROOT / "tests" / "vectors" / "uri_join.json"),
        "BAOKIT_LIBRARY": "mobile" if is_mobile else "desktop",
        **variables,
    }
    if is_mobile:
        # JNA prefers a library on this path to the one in the jar.
        environment["LD_LIBRARY_PATH"] = str(swift.mobile_library())
        # This library is unoptimised, so the frames of a rotation with steps exceed the default stack of 1 MiB.
        environment["JAVA_TOOL_OPTIONS"] = "-Xss2m"
        if sys.platform == "darwin":
            # macOS removes its equivalent of that variable on the way through `env` and `sh`.
            command = [*command, f"-Djna.library.path={environment['LD_LIBRARY_PATH']}"]
    with servers.flow_server(part, face) as flows:
        part.surefire(f"mvn test, {face}", command, env=environment | {"BAOKIT_FLOWS": flows})


@contextmanager
def java_app(part: Part) -> Iterator[tuple[Path, list[Path]]]:
    """Compiles java-app outside the tree. Yields its folder and its jars."""
    with tempfile.TemporaryDirectory() as folder:
        project = jvm.copy_project(BINDING / "java-app", folder)
        yield project, jvm.class_path(part, project, "compile", f"-Dbaokit.version={repository.version()}")


def _modular_app(part: Part, programs: Path) -> None:
    """Runs java-app on the module path, without the optional dependencies."""
    with java_app(part) as (project, jars):
        java = [programs / "baokit-devserver", "java", *jvm.OPTIONS, "--module-path"]
        required = _path(project, _required(jars))
        # Without the descriptor, the jar would be an automatic module of the same name.
        part.check("the module baokit", [*java[1:], required, "--describe-module", "baokit"], expect=says("exports org.baokit"))
        part.check("java-app as a module", [*java, required, "--module", "app/app.Main"], expect=says(JAVA_APP_OUTPUT))


def _optional_modules(part: Part, programs: Path, project: Path, jars: list[Path]) -> None:
    command = [programs / "baokit-devserver", "java", *jvm.OPTIONS, "--module-path", _path(project, jars)]
    command += ["--add-modules", "okhttp3,com.zaxxer.hikari,io.opentelemetry.api", "--module", "app/app.Extras"]
    # The pool gets as far as looking for a JDBC driver.
    part.check("OkHttp, HikariCP and OpenTelemetry as modules", command, expect=says("No suitable driver"))


def _java_8(part: Part, programs: Path, project: Path, jars: list[Path]) -> None:
    jdk, classes = jvm.jdk("8"), project / "java-8"
    classes.mkdir()
    path = os.pathsep.join(map(str, [classes, *jars]))
    source = project / "src" / "main" / "java" / "app" / "Main.java"
    if part.check("javac 8", [jdk / "javac", "-cp", path, "-d", classes, source]):
        command = [programs / "baokit-devserver", jdk / "java", "-cp", path, "app.Main"]
        part.check("java-app on Java 8", command, expect=says(JAVA_APP_OUTPUT))


def _native_access(part: Part, programs: Path, project: Path, jars: list[Path]) -> None:
    """The README's options suffice on a JVM that denies native access, as a future JDK will."""
    java, path = [programs / "baokit-devserver", "java", "--illegal-native-access=deny"], _path(project, jars)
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
    _, text = run(command, timeout=built.LIMIT, quiet=True)
    part.verdict(f"{title}: the error has advice", "baokit can't load its native library" not in text and f"it is {text[-2000:]!r}")


def _required(jars: list[Path]) -> list[Path]:
    return [jar for jar in jars if jar.name.startswith(REQUIRED_JARS)]


def _path(project: Path, jars: list[Path]) -> str:
    return os.pathsep.join(map(str, [project / "target" / "classes", *jars]))
