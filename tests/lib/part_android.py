"""The suites for the AAR. `android` and `robolectric` need no Android tools: they put Linux libraries in the AAR."""

import os
import re
import shutil
import tempfile
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree

import built
import jvm
import part_mobile
import part_release
import swift
import tools
from children import CannotRun, run
from report import Part, says
from repository import version
from servers import flow_server, listening

TESTS = jvm.BINDING / "android" / "tests"
BUILD = jvm.BUILD / "android"
VECTOR_RUNNER = ("VectorsTest.kt", "EngineSteps.kt", "Servers.kt")
# Each ABI, and its processor as readelf names it.
ABIS = {"arm64-v8a": "AArch64", "armeabi-v7a": "ARM", "x86_64": "X86-64"}
LIBRARY = "libbaokit_uniffi.so"
PAGE_SIZE = 16384
MIN_SDK = 24
# The newest API level that the pinned Robolectric has. It needs Java 21 or later.
NEWEST_SDK = 37
PASSED = "smoke test: ok"


def android(part: Part) -> None:
    """the AAR with Linux libraries, in a new Gradle project: size, Android's API, the shared vectors, and R8"""
    programs = built.programs("baokit-bindgen", "baokit-devserver", "secrets-api")
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        part_mobile.linux_library(part, folder / LIBRARY)
        part_mobile.print_arm64_size(part, folder)
        build_with(part, programs, folder / LIBRARY)
        project = _new_project("jvm", folder)
        _unpack(part, project / "aar")
        command = jvm.gradle(project, baokitRepository=jvm.BUILD / "m2", baokitVersion=version())
        part.check(f"the classes use only API level {MIN_SDK}", [*command, "checkAndroidApi"])
        _add_vector_runner(project)
        with flow_server(part, "android") as flows:
            part.check("the shared vectors", [*command, "test"], env={"BAOKIT_FLOWS": flows})
        if part.check("R8", [*command, "minify"]):
            _run_minified(part, programs, project)


def robolectric(part: Part) -> None:
    """the AAR's classes under Robolectric, at the oldest and the newest API level"""
    programs = built.programs("baokit-bindgen", "baokit-devserver", "secrets-api")
    build_with(part, programs, swift.mobile_library() / LIBRARY)
    with tempfile.TemporaryDirectory() as name:
        project = Path(shutil.copytree(TESTS / "robolectric", Path(name) / "robolectric"))
        shutil.copy(TESTS / "Smoke.kt", project / "src" / "test" / "kotlin")
        _add_vector_runner(project)
        shutil.unpack_archive(BUILD / f"{_name()}.aar", project / "aar", "zip")
        properties = [f"-Dbaokit.version={version()}", f"-Dbaokit.aar={project / 'aar'}"]
        maven = [*jvm.MAVEN, "--file", project, *properties]
        part.require("the tests compile", [*maven, "test-compile"])
        for library in (project / "target" / "dependency").glob("*.aar"):
            shutil.unpack_archive(library, library.with_suffix(""), "zip")
        # One JVM for each level, because only one class loader can load a native library.
        for level in (MIN_SDK, NEWEST_SDK):
            command = [*maven, f"-Dapi.level={level}", "surefire:test"]
            with _servers(programs) as (openbao, secrets_api), flow_server(part, "android") as flows:
                urls = {"BAOKIT_OPENBAO_URL": openbao, "BAOKIT_SECRETS_API_URL": secrets_api, "BAOKIT_FLOWS": flows}
                part.surefire(f"API level {level}", command, env=urls)


def aar(part: Part) -> None:
    """the AAR, with its pom, sources and Javadoc"""
    for target in part_mobile.ANDROID_TARGETS:
        tools.rust_target(target)
    _build(part, part_release.remapped_paths())
    with tempfile.TemporaryDirectory() as name:
        _unpack(part, Path(name))
        for abi, processor in ABIS.items():
            header = _readelf("--file-header", Path(name) / "jni" / abi / LIBRARY)
            part.verdict(f"{abi} is for {processor}", not re.search(rf"Machine:.* {processor}$", header, re.MULTILINE) and header)
    pack(part)


def pack(part: Part) -> None:
    """Adds the Javadoc jar to the AAR's files, and copies them to target/packages."""
    part.require("the AAR's Javadoc", [jvm.BINDING / "build", "android-javadoc"], env={"MAVEN_OPTS": jvm.REPOSITORY})
    for file in BUILD.glob(f"{_name()}*"):
        shutil.copy(file, part_release.output())


def emulator(part: Part) -> None:
    """runs a minified application with the AAR of target/packages"""
    if not (part_release.OUT / f"{_name()}.aar").exists():
        raise CannotRun(f"target/packages has no {_name()}.aar: run `tests/run aar` first")
    adb = [Path(os.environ["ANDROID_HOME"]) / "platform-tools" / "adb", "-e"]
    programs = built.programs("baokit-devserver", "secrets-api")
    with tempfile.TemporaryDirectory() as name:
        repository = Path(name) / "repository"
        artifacts = repository / "org" / "baokit" / "baokit-android" / version()
        artifacts.mkdir(parents=True)
        for file in part_release.OUT.glob(f"{_name()}*"):
            shutil.copy(file, artifacts)
        project = _new_project("emulator", Path(name))
        command = jvm.gradle(project, baokitRepository=repository, baokitVersion=version())
        apk = project / "build" / "outputs" / "apk" / "release" / "app-release.apk"
        part.require("the APK", [*command, "assembleRelease"])
        part.require("adb install", [*adb, "install", "-r", apk])
    with _servers(programs) as (openbao, secrets_api):
        for url in (openbao, secrets_api):
            port = "tcp:" + url.rsplit(":", 1)[1]
            part.check("adb reverse", [*adb, "reverse", port, port])
        arguments = ["-e", "openbao", openbao, "-e", "secretsApi", secrets_api, "org.baokit.smoke/.SmokeInstrumentation"]
        instrument = [*adb, "shell", "am", "instrument", "-w", *arguments]
        if not part.check("the smoke test", instrument, timeout=300, expect=says(PASSED)):
            run([*adb, "logcat", "-d", "-b", "crash"], timeout=60)


def _name() -> str:
    return f"baokit-android-{version()}"


def _build(part: Part, env: dict[str, str]) -> None:
    command = [jvm.BINDING / "build", "android"]
    part.require("bindings/uniffi/build android", command, env=env | {"MAVEN_OPTS": jvm.REPOSITORY}, timeout=part_release.LIMIT)


def build_with(part: Part, programs: Path, library: Path) -> None:
    """Builds the AAR with `library` in place of each ABI's."""
    with tempfile.TemporaryDirectory() as jni:
        for abi in ABIS:
            (Path(jni) / abi).mkdir()
            shutil.copy(library, Path(jni) / abi)
        _build(part, {"BAOKIT_BUILT": str(programs), "BAOKIT_JNI": jni})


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
    published, compiled = _dependencies(BUILD / f"{_name()}.pom"), _dependencies(jvm.BINDING / "kotlin" / "pom.xml")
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
        shutil.copy(jvm.BINDING / "kotlin-tests" / "src" / "test" / "kotlin" / name, sources)


def _run_minified(part: Part, programs: Path, project: Path) -> None:
    renamed = re.findall(r"^(org\.baokit\.\S+) -> (?!\1:)", (project / "mapping.txt").read_text(), re.MULTILINE)
    part.verdict("the rules let R8 rename baokit's classes", "org.baokit.Client" not in renamed and "Client has kept its name")
    java = ["java", f"-Djna.library.path={project / 'aar' / 'jni' / 'x86_64'}", "-cp", project / "minified.jar"]
    with _servers(programs) as urls:
        part.check("the minified application", [*java, "org.baokit.smoke.MainKt", *urls], timeout=300, expect=says(PASSED))


@contextmanager
def _servers(programs: Path) -> Iterator[tuple[str, str]]:
    """Yields the URLs of a dev server and of a Secrets API in front of it."""
    with listening([programs / "baokit-devserver"]) as openbao:
        settings = {"OPENBAO_URL": openbao, "OPENBAO_TOKEN": "root", "TENANT_ALLOWED_MOUNTS": "secret", "BIND": "127.0.0.1:0"}
        with listening([programs / "secrets-api"], settings | {"SECRETS_API_REQUIRE_AUTH": "false"}) as secrets_api:
            yield openbao, secrets_api
