"""Packages java-app as a desktop application would: with R8, ProGuard and jlink, and without the optional dependencies."""

import os
import zipfile
from pathlib import Path

import downloads
import jvm
from report import Part

R8 = "com.android.tools:r8:9.5.39:jar"
ENTRY_POINT = "-keep class app.Main { public static void main(java.lang.String[]); }"


def r8(part: Part, project: Path, jars: list[Path]) -> list[str]:
    """Shrinks the application with R8, which finds the rules in the jars. Returns the command that runs it."""
    rules = project / "r8.pro"
    rules.write_text(ENTRY_POINT)
    output = project / "r8.jar"
    command = [*jvm.java(downloads.maven(R8)), "com.android.tools.r8.R8", "--release", "--classfile", "--lib", jvm.default_home()]
    part.require("R8", [*command, "--pg-conf", rules, "--output", output, project / "target/classes/app/Main.class", *jars])
    return [*jvm.java(output), "app.Main"]


def proguard(part: Part, project: Path, jars: list[Path]) -> list[str]:
    """Shrinks the application with ProGuard and the jars' rules. Returns the command that runs it."""
    output = project / "proguard.jar"
    lines = [ENTRY_POINT, f"-injars '{project}/target/classes'(app/Main.class)"]
    for jar in jars:
        lines.append(f"-injars '{jar}'(!META-INF/**)")
        with zipfile.ZipFile(jar) as archive:
            lines += [archive.read(name).decode() for name in archive.namelist() if name.startswith("META-INF/proguard/")]
    # Temurin 25 has no jmods.
    lines += [f"-outjars '{output}'", f"-libraryjars '{jvm.home('17')}/jmods'(!**.jar;!module-info.class)", "-dontnote"]
    # As in docs/kotlin.md: this optimisation produces invalid bytecode for Kotlin's coroutines.
    lines.append("-optimizations !method/specialization/*")
    rules = project / "proguard.pro"
    rules.write_text("\n".join(lines))
    part.require("ProGuard", [*jvm.java(*jvm.class_path(part, project / "proguard")), "proguard.ProGuard", f"@{rules}"])
    return [*jvm.java(output), "app.Main"]


def jlink(part: Part, project: Path, jars: list[Path]) -> list[str]:
    """Links a runtime image as docs/kotlin.md describes. Returns the command that runs the application in it."""
    modules = [project / "target" / "classes"]
    for jar in jars:
        is_jna = jar.name.startswith("jna-")
        modules.append(downloads.maven(f"net.java.dev.jna:jna-jpms:{jar.parent.name}:jar") if is_jna else jar)
    image = project / "image"
    command = [jvm.default_home() / "bin" / "jlink", "--module-path", os.pathsep.join(map(str, modules)), "--add-modules", "app"]
    part.require("jlink", [*command, "--output", image])
    return [str(image / "bin" / "java"), "--add-exports", "com.sun.jna/com.sun.jna.internal=baokit", "--module", "app/app.Main"]
