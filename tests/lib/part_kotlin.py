"""The `kotlin-1.9` suite: a project with the oldest supported Kotlin version can use the jar."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import built
import part_uniffi
import tools

if TYPE_CHECKING:
    from report import Part

# These two classes also test settings that only the Rust transport accepts.
TESTS = "*Test,!CallsTest,!BadInputTest"
# The pin that bindings/uniffi/README.md prescribes for Kotlin 1.9.
COROUTINES = (
    "<dependency><groupId>org.jetbrains.kotlinx</groupId>"
    "<artifactId>kotlinx-coroutines-core-jvm</artifactId><version>1.8.1</version></dependency>"
)


def oldest(part: Part) -> None:
    """the Kotlin and Java tests with Kotlin 1.9's compiler and standard library, OkHttp 4 and the mobile library"""
    tools.system_package("mvn", "maven")
    binaries = built.programs("baokit-bindgen", "baokit-devserver", "flow-server")
    if "uniffi" in part.finished or part_uniffi.install(part, binaries):
        with part_uniffi.test_project(part) as project:
            pom = Path(project[-1]) / "pom.xml"
            pom.write_text(pom.read_text().replace("<dependencies>", f"<dependencies>{COROUTINES}", 1))
            command = [*project, "-Dkotlin.version=1.9.25", f"-Dtest={TESTS}", "test"]
            part_uniffi.run_tests(part, binaries, "kotlin-1.9", command, is_mobile=True)
