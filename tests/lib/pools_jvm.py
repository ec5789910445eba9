"""The JVM's driver for the `pools` suites."""

from __future__ import annotations

from typing import TYPE_CHECKING

import built
import part_release
import part_uniffi
import tools
from children import ROOT

if TYPE_CHECKING:
    from report import Part

POOLS = ROOT / "tests" / "pools"


def drivers(part: Part) -> dict[str, list[str]]:
    """Installs the jar and HikariCP, and returns the driver's command."""
    tools.system_package("mvn", "maven")
    if "uniffi" not in part.finished and not part_uniffi.install(part, built.programs("baokit-bindgen")):
        return {}
    java = _java(part, "hikari")
    return {"HikariCP": [*java, str(POOLS / "hikari" / "Driver.java")]} if java else {}


def migrations(part: Part) -> dict[str, list[str]]:
    """Installs Flyway, and returns the command of its recipe. It needs the jar that `drivers` installs."""
    java = _java(part, "flyway")
    return {"flyway": [*java, str(POOLS / "flyway" / "Migrate.java"), str(POOLS / "flyway" / "sql")]} if java else {}


def _java(part: Part, project: str) -> list[str] | None:
    """Returns the command of a JVM that has the project's dependencies."""
    class_path = part_uniffi.BUILD / f"{project}.classpath"
    maven = [*part_uniffi._maven(), "--quiet", "--file", POOLS / project, f"-Dbaokit.version={part_release.version()}"]
    resolve = [*maven, "dependency:build-classpath", f"-Dmdep.outputFile={class_path}"]
    if not part.check(f"the class path of {project}", resolve, timeout=part_uniffi.MAVEN_LIMIT):
        return None
    return ["java", *part_uniffi.JVM, "-cp", class_path.read_text()]
