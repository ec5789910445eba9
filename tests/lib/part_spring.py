"""The `spring` suites: the Spring Boot starter and its example, on real PostgreSQL and OpenBao."""

from __future__ import annotations

import shlex
import shutil
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

import built
import pages
import part_pools
import part_release
import part_uniffi
import tools
from children import ROOT, CannotRun
from report import says

if TYPE_CHECKING:
    from report import Part

TESTS = ROOT / "tests" / "spring"
EXAMPLE = ROOT / "examples" / "spring-boot"
GUIDE = ROOT / "docs" / "guide" / "spring-boot.md"
JAR = Path("target") / "notes.jar"
# The edits of the example's pom.xml for each variant.
BOOT_3 = {"4.2.0": "3.5.16", "starter-webmvc": "starter-web", "starter-flyway": "starter"}
CLOUD_VAULT = BOOT_3 | {
    "org.baokit": "org.springframework.cloud",
    "baokit-spring-boot-starter": "spring-cloud-starter-vault-config",
    f"<version>{part_release.version()}</version>": "<version>4.3.0</version></dependency><dependency>"
    "<groupId>org.springframework.cloud</groupId><artifactId>spring-cloud-vault-config-databases</artifactId>"
    "<version>4.3.0</version>",
}


def spring(part: Part) -> None:
    """the Spring Boot starter on Boot 4, and the guide's example across three replacements of its database user"""
    if env := _prepare(part):
        sources = [*EXAMPLE.glob("src/**/*.java")]
        mentions = [file.name for file in sources if "baokit" in file.read_text().lower()]
        part.verdict("the example has no baokit code", ", ".join(mentions) if sources else "it has no sources")
        _test(part, env)
        _load(part, "the example", [EXAMPLE / JAR], "example: ok", env)


def spring_more(part: Part) -> None:
    """like spring, on Boot 3.5; and the same application on Spring Cloud Vault"""
    if env := _prepare(part):
        _test(part, env, "-Pboot3")
        with tempfile.TemporaryDirectory() as folder:
            jar = _variant(part, Path(folder) / "boot-3", BOOT_3)
            other = _variant(part, Path(folder) / "cloud-vault", CLOUD_VAULT, TESTS / "cloud-vault.properties")
            if jar and other:
                _load(part, "the example on Boot 3.5", [jar], "example: ok", env)
                _load(part, "the example beside Spring Cloud Vault", ["--cloud-vault", other, jar], "comparison: ok", env)


def _prepare(part: Part) -> dict[str, str] | None:
    """Builds the starter and the example with the guide's commands. Returns the variables of the test scripts."""
    tools.system_package("mvn", "maven")
    part_pools.install_postgres()
    tools.python_pip()
    version = f"<version>{part_release.version()}</version>"
    poms = [folder / "pom.xml" for folder in (ROOT / "bindings" / "spring-boot", EXAMPLE, TESTS)]
    stale = ", ".join(str(pom) for pom in poms if version not in pom.read_text())
    part.verdict("the Spring projects have the workspace's version", stale)
    if not part.check("tests/openbao/fetch", ["tests/openbao/fetch"]):
        return None
    if "uniffi" not in part.finished and not part_uniffi.install(part, built.programs("baokit-bindgen")):
        return None
    lines = [line for block in pages.BLOCK.findall(GUIDE.read_text()) if block[2] == "sh" for line in block[3].splitlines()]
    start = f"java -jar {EXAMPLE.relative_to(ROOT) / JAR}"
    part.verdict("the guide starts the jar that spring_load.py starts", start not in lines and f"it lacks {start}")
    for line in lines:
        executable, *arguments = shlex.split(line)
        if executable == "mvn" and not part.check(line, [*part_uniffi._maven(), *arguments], timeout=part_uniffi.MAVEN_LIMIT):
            return None
    return {"PROGRAMS": str(built.programs("baokit-openbao")), "PYTHONPATH": str(ROOT / "tests" / "pools" / "harness")}


def _test(part: Part, env: dict[str, str], *options: str) -> None:
    maven = [*part_uniffi._maven(), "--file", TESTS, *options, "clean", "test"]
    command = [sys.executable, "-B", TESTS / "spring_servers.py", *maven]
    part.surefire("the starter's tests", command, timeout=part_uniffi.MAVEN_LIMIT, env=env)


def _load(part: Part, title: str, arguments: list[str | Path], last_line: str, env: dict[str, str]) -> None:
    part.check(title, [sys.executable, "-B", TESTS / "spring_load.py", *arguments], expect=says(last_line), env=env)


def _variant(part: Part, folder: Path, edits: dict[str, str], properties: Path | None = None) -> Path | None:
    """Builds a copy of the example with other dependencies, and returns its jar."""
    shutil.copytree(EXAMPLE, folder, ignore=shutil.ignore_patterns("target"))
    pom = (folder / "pom.xml").read_text()
    for old, new in edits.items():
        if old not in pom:
            raise CannotRun(f"the example's pom.xml no longer has {old}: update the edits in tests/lib/part_spring.py")
        pom = pom.replace(old, new)
    (folder / "pom.xml").write_text(pom)
    if properties:
        shutil.copy(properties, folder / "src" / "main" / "resources" / "application.properties")
    command = [*part_uniffi._maven(), "--quiet", "--file", folder, "package"]
    return folder / JAR if part.check(f"build {folder.name}", command, timeout=part_uniffi.MAVEN_LIMIT) else None
