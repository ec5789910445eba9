"""Runs Maven and Gradle with their own repositories, and installs the jar for the suites that use it."""

import functools
import os
import re
import shutil
import tempfile
import threading
from pathlib import Path

import built
import downloads
from children import ROOT, CannotRun, run
from report import Part

BINDING = ROOT / "bindings" / "uniffi"
BUILD = ROOT / "target" / "uniffi"
JAVA = 25
MAVEN_VERSION = (3, 10)
JDKS = {"8": "8.0.472", "17": "17.0.18", "25": "25.0.2"}
GRADLE = "9.3.1"
# These JVMs are too short-lived to gain from the optimising compiler.
OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
REPOSITORY = f"-Dmaven.repo.local={BUILD / 'm2'}"
MAVEN = [
    "env", f"MAVEN_OPTS={' '.join(OPTIONS)}", "mvn", "-Dkotlin.compiler.daemon=false", "--batch-mode", "--no-transfer-progress",
    "-Dstyle.color=never", "-Djansi.mode=strip", "--strict-checksums", REPOSITORY,
]
DEPENDENCY_PLUGIN = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0"
_INSTALLING = threading.Lock()


def check_maven() -> None:
    """Checks the versions of Maven and of its Java, which JAVA_HOME selects."""
    text = run(["mvn", "--version"], timeout=60, quiet=True)[1] if shutil.which("mvn") else ""
    maven = re.search(r"Apache Maven (\d+)\.(\d+)", text)
    if not maven or (int(maven[1]), int(maven[2])) < MAVEN_VERSION:
        raise CannotRun("install Maven {}.{} or later, then run the tests again".format(*MAVEN_VERSION))
    java = re.search(r"^Java version: (\d+)", text, re.MULTILINE)
    if not java or int(java[1]) < JAVA:
        raise CannotRun(f"Maven needs Java {JAVA} or later: install that JDK, and set JAVA_HOME")


def install_jar() -> None:
    """Packs the jar around the debug library, and installs it in `REPOSITORY`, once in a run."""
    with _INSTALLING:
        _install_jar()


@functools.cache
def _install_jar() -> None:
    env = {"BAOKIT_BUILT": str(built.programs("baokit-bindgen")), "MAVEN_OPTS": " ".join([*OPTIONS, REPOSITORY])}
    if run([BINDING / "build", "kotlin"], timeout=built.LIMIT, env=env)[0] != 0:
        raise CannotRun("the jar could not be built")


def check_stale_patch(part: Part) -> None:
    """Runs a copy of the build script with a generator whose output lacks the code that the use-after-free patch edits."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name, "bindings", "uniffi")
        folder.mkdir(parents=True)
        generator, sources = folder / "baokit-bindgen", "target/uniffi/kotlin/org/baokit/ffi"
        generator.write_text(f"#!/bin/sh\nmkdir -p {sources}\nprintf '    fun toUtf8() {{\\n    }}\\n' > {sources}/baokit.kt\n")
        generator.chmod(0o755)
        status, text = run([shutil.copy(BINDING / "build", folder), "kotlin"], timeout=60, env={"BAOKIT_BUILT": str(folder)})
    is_refused = status == 1 and "a patch changes nothing" in text and "uniffiCloneHandle" in text
    part.verdict("a patch that changes nothing fails the build", not is_refused and f"exit status {status}")


def class_path(part: Part, project: Path, *goals: str) -> list[Path]:
    """Runs Maven's `goals` in a project, and returns the jars that it depends on."""
    listed = BUILD / f"{project.name}.classpath"
    resolve = [f"{DEPENDENCY_PLUGIN}:build-classpath", f"-Dmdep.outputFile={listed}"]
    part.require(f"build {project.name}", [*MAVEN, "--quiet", "--file", project, *goals, *resolve])
    return [Path(jar) for jar in listed.read_text().split(os.pathsep)]


def java(*entries: Path) -> list[str]:
    """Returns the `java` command with this class path."""
    return ["java", *OPTIONS, "-cp", os.pathsep.join(map(str, entries))]


def application(part: Part, project: Path, name: str) -> list[str]:
    """Compiles a project that builds into the folder `name`, and returns the `java` command with its class path."""
    install_jar()
    return java(BUILD / name / "classes", *class_path(part, project, "compile"))


def jdk(version: str) -> Path:
    """Installs a JDK, and returns the folder of its commands."""
    return downloads.conda(f"openjdk={JDKS[version]}")


def home(version: str) -> Path:
    """Installs a JDK, and returns its JAVA_HOME."""
    return (jdk(version) / "java").resolve().parents[1]


def default_home() -> Path:
    """Returns the JAVA_HOME of the `java` on the PATH."""
    _, properties = run(["java", "-XshowSettings:properties", "-version"], timeout=60, quiet=True)
    found = re.search(r"java\.home = (.+)", properties)
    if not found:
        raise CannotRun("java doesn't report its java.home: install a JDK")
    return Path(found[1].strip())


def gradle(project: Path, **properties: object) -> list[str | Path]:
    """Returns the command line for a project, without tasks. It leaves no daemon, and doesn't use the user's ~/.gradle."""
    options = ["--no-daemon", "--console=plain", "-Dorg.gradle.jvmargs=-Xmx2g", "-Pkotlin.compiler.execution.strategy=in-process"]
    options += [f"-P{name}={value}" for name, value in properties.items()]
    # Without dependencies, Gradle uses the same JDK as Maven.
    executable = downloads.conda(f"gradle={GRADLE}", "--no-deps") / "gradle"
    return [executable, "--gradle-user-home", downloads.CACHE / "gradle-home", "--project-dir", project, *options]


def copy_project(source: Path, folder: str) -> Path:
    """Copies a project out of the checkout, so that it finds only the installed jar."""
    return Path(shutil.copytree(source, Path(folder, source.name), ignore=shutil.ignore_patterns("target")))
