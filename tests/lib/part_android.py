"""The suites for the AAR. `android` and `robolectric` need no Android tools: they put Linux libraries in the AAR."""

from __future__ import annotations

import json
import os
import platform
import re
import shutil
import tempfile
import time
import zipfile
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING
from xml.etree import ElementTree

import built
import gradle
import part_mobile
import part_release
import part_uniffi
import swift
import tools
from children import CannotRun, run, server
from report import says

if TYPE_CHECKING:
    from collections.abc import Iterator

    from report import Part

TESTS = part_uniffi.FACE / "android" / "tests"
BUILD = part_uniffi.BUILD / "android"
VECTOR_RUNNER = ("VectorsTest.kt", "EngineSteps.kt", "Servers.kt")
# Each ABI, and its processor as readelf names it.
ABIS = {"arm64-v8a": "AArch64", "armeabi-v7a": "ARM", "x86_64": "X86-64"}
LIBRARY = "libbaokit_uniffi.so"
PAGE_SIZE = 16384
MIN_SDK = 24
# The newest API level that the pinned Robolectric has. It needs Java 21 or later.
NEWEST_SDK = 37
PASSED = "smoke test: ok"
START_LIMIT = 30


def android(part: Part) -> None:
    """the AAR with Linux libraries, in a new Gradle project: size, Android's API, the shared vectors, and R8"""
    programs = built.programs("baokit-bindgen", "baokit-devserver", "flow-server", "secrets-api")
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        if not (part_mobile.linux_library(part, folder / LIBRARY) and _build_with(part, programs, folder / LIBRARY)):
            return
        project = _new_project("jvm", folder)
        _unpack(part, project / "aar")
        command = gradle.command(project, baokitRepository=part_uniffi.BUILD / "m2", baokitVersion=part_release.version())
        part.check(f"the classes use only API level {MIN_SDK}", [*command, "checkAndroidApi"])
        _add_vector_runner(project)
        with _flow_server(part, programs) as flows:
            part.check("the shared vectors", [*command, "test"], env={"BAOKIT_FLOWS": flows})
        if part.check("R8", [*command, "minify"]):
            _run_minified(part, programs, project)


def robolectric(part: Part) -> None:
    """the AAR's classes under Robolectric, at the oldest and the newest API level; needs micromamba"""
    if (platform.system(), platform.machine()) != ("Linux", "x86_64"):
        raise CannotRun("this suite loads native libraries for Linux on x86-64: run it on such a machine")
    programs = built.programs("baokit-bindgen", "baokit-devserver", "flow-server", "secrets-api")
    if not _build_with(part, programs, swift.mobile_library() / LIBRARY):
        return
    with tempfile.TemporaryDirectory() as name:
        project = Path(shutil.copytree(TESTS / "robolectric", Path(name) / "robolectric"))
        shutil.copy(TESTS / "Smoke.kt", project / "src" / "test" / "kotlin")
        _add_vector_runner(project)
        shutil.unpack_archive(BUILD / f"{_name()}.aar", project / "aar", "zip")
        properties = [f"-Dbaokit.version={part_release.version()}", f"-Dbaokit.aar={project / 'aar'}"]
        maven = [*part_uniffi._maven(), "--file", project, *properties]
        if not part.check("the tests compile", [*maven, "test-compile"]):
            return
        for library in (project / "target" / "dependency").glob("*.aar"):
            shutil.unpack_archive(library, library.with_suffix(""), "zip")
        # One JVM for each level, because only one class loader can load a native library.
        for level in (MIN_SDK, NEWEST_SDK):
            command = [*maven, f"-Djvm={part_uniffi._jdk('25') / 'java'}", f"-Dapi.level={level}", "surefire:test"]
            with _servers(programs) as (openbao, secrets_api), _flow_server(part, programs) as flows:
                urls = {"BAOKIT_OPENBAO_URL": openbao, "BAOKIT_SECRETS_API_URL": secrets_api, "BAOKIT_FLOWS": flows}
                part.surefire(f"API level {level}", command, env=urls)


def aar(part: Part) -> None:
    """the AAR, with its pom and sources; needs the NDK"""
    for target in part_mobile.ANDROID_TARGETS:
        tools.rust_target(target)
    if not _build(part, part_release.remapped_paths()):
        return
    with tempfile.TemporaryDirectory() as name:
        _unpack(part, Path(name))
        for abi, processor in ABIS.items():
            header = _readelf("--file-header", Path(name) / "jni" / abi / LIBRARY)
            part.verdict(f"{abi} is for {processor}", not re.search(rf"Machine:.* {processor}$", header, re.MULTILINE) and header)
    for file in BUILD.glob(f"{_name()}*"):
        shutil.copy(file, part_release.output())


def emulator(part: Part) -> None:
    """runs a minified application with the AAR of target/packages; needs Android's SDK and a running emulator"""
    if "ANDROID_HOME" not in os.environ:
        raise CannotRun("ANDROID_HOME is not set: install Android's SDK, and start an emulator")
    if not (part_release.OUT / f"{_name()}.aar").exists():
        raise CannotRun(f"target/packages has no {_name()}.aar: run `tests/run aar` first")
    adb = [Path(os.environ["ANDROID_HOME"]) / "platform-tools" / "adb", "-e"]
    programs = built.programs("baokit-devserver", "secrets-api")
    with tempfile.TemporaryDirectory() as name:
        repository = Path(name) / "repository"
        artifacts = repository / "org" / "baokit" / "baokit-android" / part_release.version()
        artifacts.mkdir(parents=True)
        for file in part_release.OUT.glob(f"{_name()}*"):
            shutil.copy(file, artifacts)
        project = _new_project("emulator", Path(name))
        command = gradle.command(project, baokitRepository=repository, baokitVersion=part_release.version())
        apk = project / "build" / "outputs" / "apk" / "release" / "app-release.apk"
        if not (part.check("the APK", [*command, "assembleRelease"]) and part.check("adb install", [*adb, "install", "-r", apk])):
            return
    with _servers(programs) as (openbao, secrets_api):
        for url in (openbao, secrets_api):
            port = "tcp:" + url.rsplit(":", 1)[1]
            part.check("adb reverse", [*adb, "reverse", port, port])
        arguments = ["-e", "openbao", openbao, "-e", "secretsApi", secrets_api, "org.baokit.smoke/.SmokeInstrumentation"]
        instrument = [*adb, "shell", "am", "instrument", "-w", *arguments]
        if not part.check("the smoke test", instrument, timeout=300, expect=says(PASSED)):
            run([*adb, "logcat", "-d", "-b", "crash"], timeout=60)


def _name() -> str:
    return f"baokit-android-{part_release.version()}"


def _build(part: Part, env: dict[str, str]) -> bool:
    tools.system_package("mvn", "maven")
    command = [part_uniffi.FACE / "build", "android"]
    env = env | {"MAVEN_OPTS": part_uniffi.REPOSITORY}
    return bool(part.check("bindings/uniffi/build android", command, env=env, timeout=part_release.LIMIT))


def _build_with(part: Part, programs: Path, library: Path) -> bool:
    """Builds the AAR with `library` in place of each ABI's."""
    with tempfile.TemporaryDirectory() as jni:
        for abi in ABIS:
            (Path(jni) / abi).mkdir()
            shutil.copy(library, Path(jni) / abi)
        return _build(part, {"BAOKIT_BUILT": str(programs), "BAOKIT_JNI": jni})


def _unpack(part: Part, folder: Path) -> None:
    """Unpacks the AAR into `folder`, and checks it and its pom."""
    shutil.unpack_archive(BUILD / f"{_name()}.aar", folder, "zip")
    files = {str(file.relative_to(folder)) for file in folder.rglob("*") if file.is_file()}
    expected = {"AndroidManifest.xml", "R.txt", "classes.jar", "proguard.txt", *(f"jni/{abi}/{LIBRARY}" for abi in ABIS)}
    part.verdict("the AAR's files", ", ".join(sorted(files ^ expected)))
    with zipfile.ZipFile(folder / "classes.jar") as jar:
        resources = [name for name in jar.namelist() if name.endswith((".pro", ".so"))]
    part.verdict("classes.jar has the R8 rules and no library", resources != ["META-INF/proguard/baokit.pro"] and str(resources))
    manifest = (folder / "AndroidManifest.xml").read_text()
    missing = [text for text in (f'minSdkVersion="{MIN_SDK}"', "android.permission.INTERNET") if text not in manifest]
    part.verdict("the manifest has the minimum SDK and the permission", ", ".join(missing))
    for abi in ABIS:
        segments = _readelf("--segments", folder / "jni" / abi / LIBRARY)
        alignments = [int(line.split()[-1], 16) for line in segments.splitlines() if line.split()[:1] == ["LOAD"]]
        part.verdict(f"{abi} supports 16 KB pages", min(alignments, default=0) < PAGE_SIZE and f"its alignments are {alignments}")
    published, compiled = _dependencies(BUILD / f"{_name()}.pom"), _dependencies(part_uniffi.FACE / "kotlin" / "pom.xml")
    # The application's Kotlin plugin adds the standard library, and only the jar uses HikariCP and OpenTelemetry.
    del compiled["kotlin-stdlib"], compiled["HikariCP"], compiled["opentelemetry-api"]
    part.verdict("the pom has the versions that the classes need", published != compiled and f"{published}, not {compiled}")


def _dependencies(pom: Path) -> dict[str | None, str | None]:
    """Returns each dependency's version. A profile's version overrides the project's."""
    listed = ElementTree.parse(pom).findall(".//{*}dependency")
    return {one.findtext("{*}artifactId"): one.findtext("{*}version") for one in listed}


def _readelf(option: str, library: Path) -> str:
    tools.system_package("readelf", "binutils")
    return str(run(["readelf", "--wide", option, library], timeout=60, quiet=True, env={"LC_ALL": "C"})[1])


def _new_project(name: str, folder: Path) -> Path:
    project = Path(shutil.copytree(TESTS / name, folder / name))
    shutil.copy(TESTS / "Smoke.kt", project / "src" / "main" / "kotlin")
    return project


def _add_vector_runner(project: Path) -> None:
    sources = project / "src" / "test" / "kotlin"
    sources.mkdir(parents=True, exist_ok=True)
    for name in VECTOR_RUNNER:
        shutil.copy(part_uniffi.FACE / "kotlin-tests" / "src" / "test" / "kotlin" / name, sources)


@contextmanager
def _flow_server(part: Part, programs: Path) -> Iterator[str]:
    """Yields the URL of a flow server, and afterwards checks that all vectors have passed."""
    with tempfile.TemporaryDirectory() as folder:
        report = Path(folder) / "vectors.json"
        with _listening([programs / "flow-server", "--face", "kotlin", "--report", report]) as url:
            yield url
        kinds = json.loads(report.read_text())["kinds"].values() if report.exists() else []
    passed, cases = (sum(kind[count] for kind in kinds) for count in ("passed", "cases"))
    part.verdict(f"{passed} of {cases} vectors pass", (not cases or passed != cases) and "all must run and pass")


def _run_minified(part: Part, programs: Path, project: Path) -> None:
    renamed = re.findall(r"^(org\.baokit\.\S+) -> (?!\1:)", (project / "mapping.txt").read_text(), re.MULTILINE)
    part.verdict("the rules let R8 rename baokit's classes", "org.baokit.Client" not in renamed and "Client has kept its name")
    java = ["java", f"-Djna.library.path={project / 'aar' / 'jni' / 'x86_64'}", "-cp", project / "minified.jar"]
    with _servers(programs) as urls:
        part.check("the minified application", [*java, "org.baokit.smoke.MainKt", *urls], timeout=300, expect=says(PASSED))


@contextmanager
def _servers(programs: Path) -> Iterator[tuple[str, str]]:
    """Yields the URLs of a dev server and of a Secrets API in front of it."""
    with _listening([programs / "baokit-devserver"]) as openbao:
        settings = {"OPENBAO_URL": openbao, "OPENBAO_TOKEN": "root", "TENANT_ALLOWED_MOUNTS": "secret", "BIND": "127.0.0.1:0"}
        with _listening([programs / "secrets-api"], settings) as secrets_api:
            yield openbao, secrets_api


@contextmanager
def _listening(command: list[str | Path], env: dict[str, str] | None = None) -> Iterator[str]:
    """Starts a server, and yields the URL that it prints."""
    with server(command, env=env) as (child, log):
        deadline = time.monotonic() + START_LIMIT
        while not (found := re.search(r"listening (?:on )?(http://\S+)\n", log.read_text())):
            if child.poll() is not None or time.monotonic() > deadline:
                raise CannotRun(f"{command[0]} did not start:\n{log.read_text()[-2000:]}")
            time.sleep(0.05)
        yield found[1]
