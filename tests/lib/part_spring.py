"""The `spring` suites: the Spring Boot starter and its example, on real PostgreSQL and OpenBao."""

import shlex
import shutil
import sys
import tempfile
from pathlib import Path

import built
import jvm
import pages
import repository
from children import ROOT, CannotRun
from report import Part, says

TESTS = ROOT / "tests" / "frameworks" / "spring"
EXAMPLE = ROOT / "examples" / "spring-boot"
GUIDE = ROOT / "docs" / "guide" / "spring-boot.md"
JAR = Path("target") / "notes.jar"
# The edits of the example's pom.xml for each variant.
BOOT_3 = {"4.2.1": "3.5.16", "starter-webmvc": "starter-web", "starter-flyway": "starter"}
CLOUD_VAULT = {
    "org.baokit": "org.springframework.cloud",
    "baokit-spring-boot-starter": "spring-cloud-starter-vault-config",
    f"<version>{repository.version()}</version>": "<version>5.1.1</version></dependency><dependency>"
    "<groupId>org.springframework.cloud</groupId><artifactId>spring-cloud-vault-config-databases</artifactId>"
    "<version>5.0.0</version>",
}


def spring(part: Part) -> None:
    """the Spring Boot starter, and the build of the guide's example"""
    env = _prepare(part)
    sources = [*EXAMPLE.glob("src/**/*.java")]
    mentions = [file.name for file in sources if "baokit" in file.read_text().lower()]
    part.verdict("the example has no baokit code", ", ".join(mentions) if sources else "it has no sources")
    _test(part, env)


def spring_more(part: Part) -> None:
    """the example across three replacements of its database user, also on Spring Cloud Vault; Liquibase 4; Boot 3 is refused"""
    env = _prepare(part)
    _load(part, "the example", [EXAMPLE / JAR], "example: ok", env)
    _test(part, env, "-Pliquibase4", "-Dtest=MigrationTest,OwnershipTest")
    with tempfile.TemporaryDirectory() as folder:
        jar = _variant(part, Path(folder) / "boot-3", BOOT_3)
        other = _variant(part, Path(folder) / "cloud-vault", CLOUD_VAULT, TESTS / "cloud-vault.properties")
        _load(part, "the example refuses to start on Boot 3.5", ["--boot-3", jar], "refusal: ok", env)
        _load(part, "the example beside Spring Cloud Vault", ["--cloud-vault", other, EXAMPLE / JAR], "comparison: ok", env)


def _prepare(part: Part) -> dict[str, str]:
    """Builds the starter and the example with the guide's commands. Returns the variables of the test scripts."""
    jvm.install_jar()
    *builds, last = "".join(pages.shell_blocks(GUIDE)).splitlines()
    start = f"java -jar {EXAMPLE.relative_to(ROOT) / JAR}"
    part.verdict("the guide starts the jar that spring_load.py starts", last != start and f"it doesn't end with {start}")
    for line in builds:
        executable, *arguments = shlex.split(line)
        part.require(line, [*(jvm.MAVEN if executable == "mvn" else [executable]), *arguments])
    return {"PROGRAMS": str(built.programs("baokit-openbao")), "PYTHONPATH": str(ROOT / "tests" / "pools" / "harness")}


def _test(part: Part, env: dict[str, str], *options: str) -> None:
    maven = [*jvm.MAVEN, "--file", TESTS, *options, "clean", "test"]
    command = [sys.executable, "-B", TESTS / "spring_servers.py", *maven]
    part.surefire("the starter's tests", command, env=env)


def _load(part: Part, title: str, arguments: list[str | Path], last_line: str, env: dict[str, str]) -> None:
    part.check(title, [sys.executable, "-B", TESTS / "spring_load.py", *arguments], expect=says(last_line), env=env)


def _variant(part: Part, folder: Path, edits: dict[str, str], properties: Path | None = None) -> Path:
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
    part.require(f"build {folder.name}", [*jvm.MAVEN, "--quiet", "--file", folder, "package"])
    return folder / JAR
