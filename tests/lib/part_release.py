"""The `release` group: builds all packages into target/packages and smoke-tests them. Publishes nothing.

Each package is installed in a new folder and reads a secret from the dev server.
"""

from __future__ import annotations

import hashlib
import os
import platform
import re
import shutil
import sys
import tarfile
import tempfile
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import part_uniffi
import tools
from children import ROOT, CannotRun, run
from report import says

if TYPE_CHECKING:
    from collections.abc import Iterable

    from report import Part

OUT = ROOT / "target" / "packages"
# Listed in the order in which they must be published.
CRATES = ("baokit-devserver", "baokit-core", "baokit-os", "baokit-service", "baokit")
CRATE_FILE = re.compile(r"(src|tests|benches)/.+\.(rs|json|hcl)$|Cargo\.|\.cargo_vcs_info\.json$")
POMS = (
    "bindings/uniffi/android/pom.xml", "bindings/uniffi/kotlin/pom.xml", "bindings/uniffi/kotlin-tests/pom.xml",
    "examples/desktop/pom.xml", "examples/kotlin/pom.xml", "tests/failover/kotlin/pom.xml", "tests/parity/kotlin/pom.xml",
)
WHEELS = {
    "x86_64-unknown-linux-gnu": "manylinux_2_28",
    "aarch64-unknown-linux-gnu": "manylinux_2_28",
    "x86_64-unknown-linux-musl": "musllinux_1_2",
    "aarch64-unknown-linux-musl": "musllinux_1_2",
}
BINARIES = ("x86_64-unknown-linux-musl", "aarch64-unknown-linux-musl")
# The jar's native libraries, in folders with JNA's platform names. Libraries built on other systems go here too.
LIBRARIES = ROOT / "target" / "libraries"
SYSTEMS = {"x86_64-unknown-linux-gnu": "linux-x86-64", "aarch64-unknown-linux-gnu": "linux-aarch64"}
# Each SBOM's name, and the crate that it describes. The npm package has three modules.
SBOMS = {
    "crate": "baokit", "cli": "baokit-cli", "wheel": "baokit-python", "jar": "baokit-uniffi",
    "npm": "baokit-wasm", "npm-service": "baokit-wasm-service", "npm-testing": "baokit-wasm-testing",
}
# The suites that package the mobile library, and their files.
MOBILE = {"aar": "baokit-android-{}.aar", "xcframework": "baokit-{}-swift.zip"}
LIMIT = 4 * 60 * 60
DEVSERVER = ("cargo", "run", "--quiet", "--locked", "-p", "baokit-devserver", "--")
ROTATED = "rotated: version 1 -> 2"


def packages(part: Part) -> None:
    """release checks: consistent versions, no stray files in crates, and valid GitHub workflows"""
    current = version()
    wrong = [pom for pom in POMS if f"<version>{current}</version>" not in (ROOT / pom).read_text()]
    part.verdict(f"{current} is the version of all packages", ", ".join(wrong))
    if os.environ.get("GITHUB_REF_TYPE") == "tag":
        part.verdict("the tag matches the version", os.environ["GITHUB_REF_NAME"] != f"v{current}" and "it differs")
    for crate in CRATES:
        command = ["cargo", "package", "--quiet", "--list", "--allow-dirty", "--locked", "-p", crate]
        _, text = run(command, timeout=60, quiet=True)
        files = text.splitlines()
        stray = [name for name in files if not CRATE_FILE.match(name)]
        part.verdict(f"the files of {crate}", ", ".join(stray) or ("src/lib.rs" not in files and "there is no src/lib.rs"))
    schema = [sys.executable, "-m", "check_jsonschema", "--builtin-schema", "vendor.github-workflows"]
    workflows = (ROOT / ".github" / "workflows").glob("*.yml")
    part.check("the GitHub workflows", [*schema, *workflows], env={"PYTHONPATH": str(tools.python_tools())})


def crates(part: Part) -> None:
    """the crates, each compiled from its packaged source"""
    chosen = [word for name in CRATES for word in ("-p", name)]
    if part.check("cargo package", ["cargo", "package", "--locked", *chosen], timeout=LIMIT):
        for name in CRATES:
            shutil.copy(tools.target_folder() / "package" / f"{name}-{version()}.crate", output())


def wheels(part: Part) -> None:
    """wheels for Linux, with glibc and with musl"""
    check = partial(part.check, env=_builders(), timeout=LIMIT)
    build = ["maturin", "build", "--profile=release", "--locked", "--zig", "--manifest-path=python/Cargo.toml", "--out", output()]
    for target, system in WHEELS.items():
        tools.rust_target(target)
        name = f"{system}_{target.split('-')[0]}"
        if check(f"the wheel for {name}", [*build, "--target", target, "--compatibility", system]) and "gnu" in target:
            # auditwheel doesn't recognize musl wheels that Zig linked.
            check(f"auditwheel, {name}", ["auditwheel", "show", *_wheel(name)], expect=partial(_lacks, f'"{name}"'))
    with tempfile.TemporaryDirectory() as folder:
        python = Path(folder) / "bin" / "python"
        part.check("create a virtualenv", [sys.executable, "-m", "venv", folder])
        part.check("pip install", [python, "-m", "pip", "install", "--no-index", *_wheel("manylinux_2_28_x86_64")])
        part.check("examples/quickstart.py", [*DEVSERVER, python, "examples/quickstart.py"], expect=says(ROTATED))
        _try_command(part, python.with_name("baokit"))


def binaries(part: Part) -> None:
    """the `baokit` command for Linux, statically linked"""
    build = ["cargo-zigbuild", "build", "--release", "--locked", "-p", "baokit-cli", "--config", "profile.release.strip=true"]
    for target in BINARIES:
        tools.rust_target(target)
        if part.check(f"the binary for {target}", [*build, "--target", target], env=_builders(), timeout=LIMIT):
            _pack_binary(part, tools.target_folder() / target / "release" / "baokit", target)


def _pack_binary(part: Part, binary: Path, target: str) -> None:
    headers = ["readelf", "--program-headers", binary]
    part.check(f"it is static, {target}", headers, expect=lambda text: "INTERP" in text and "it needs a dynamic loader")
    archive = output() / f"baokit-{version()}-{target}.tar.gz"
    with tarfile.open(archive, "w:gz") as tar:
        for file in (binary, *sorted(ROOT.glob("LICENSE-*"))):
            tar.add(file, file.name, filter=_owned_by_root)
    if target.startswith(platform.machine()):
        with tempfile.TemporaryDirectory() as folder:
            if part.check("unpack the archive", ["tar", "-xzf", archive, "-C", folder]):
                _try_command(part, Path(folder) / "baokit")


def _owned_by_root(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = 0
    member.uname = member.gname = "root"
    return member


def _try_command(part: Part, baokit: Path) -> None:
    part.check("baokit --version", [baokit, "--version"], expect=says(f"baokit {version()}"))
    script = '"$0" quickstart && TOKEN="openbao+kv2://secret/baokit/quickstart#token" "$0" run -- printenv TOKEN'
    part.check("baokit run", [baokit, "dev-server", "sh", "-c", script, baokit], expect=says("second-value"))


def npm(part: Part) -> None:
    """the tarball for npm"""
    tools.rust_target("wasm32-unknown-unknown")
    part.check("npm ci", ["npm", "ci", "--prefix", "wasm", "--ignore-scripts", "--no-audit", "--no-fund"])
    part.check("baokit-wasm-build", ["cargo", "run", "--locked", "-p", "baokit-wasm-build", "--", "--release"], timeout=LIMIT)
    part.check("npm pack", ["npm", "pack", tools.target_folder() / "npm", "--pack-destination", output()])
    with tempfile.TemporaryDirectory() as folder:
        # Use a relative path in a new folder: npx would execute an absolute path directly, and would reuse an older
        # tarball from a folder that it has seen before.
        name = Path(shutil.copy(OUT / f"baokit-{version()}.tgz", folder)).name
        expect = says("    expose  the token is now second-value")
        part.check("npx quickstart", ["npx", "--yes", f"./{name}", "quickstart"], cwd=folder, expect=expect)


def jar(part: Part) -> None:
    """the jar, with the native libraries for Linux and those of other systems in target/libraries"""
    target = tools.target_folder()
    build = ["cargo-zigbuild", "build", "--release", "--locked", "-p", "baokit-uniffi", "--features", "cli"]
    # UniFFI generates the Kotlin sources from the library's symbols, which Zig strips along with debug information.
    build += ["--config", "profile.release.package.baokit-uniffi.strip=false"]
    for triple, system in SYSTEMS.items():
        tools.rust_target(triple)
        if not part.check(f"the library for {system}", [*build, "--target", f"{triple}.2.28"], env=_builders(), timeout=LIMIT):
            return
        (LIBRARIES / system).mkdir(parents=True, exist_ok=True)
        shutil.copy(target / triple / "release" / "libbaokit_uniffi.so", LIBRARIES / system)
    tools.system_package("mvn", "maven")
    # Use the `uniffi` suite's Maven repository, so that the user's own jars aren't replaced.
    maven = {"MAVEN_OPTS": part_uniffi.REPOSITORY}
    compiled = {"BAOKIT_BUILT": str(target / "x86_64-unknown-linux-gnu" / "release")}
    if part.check("bindings/uniffi/build kotlin", ["bindings/uniffi/build", "kotlin"], env=compiled | maven):
        # Update the jar in the Maven repository, because the example loads it from there.
        made = part_uniffi.BUILD / "m2" / "org" / "baokit" / "baokit" / version() / f"baokit-{version()}.jar"
        part.check("all libraries in the jar", ["jar", "--update", "--file", made, "-C", LIBRARIES, "."])
        example = [*DEVSERVER, "mvn", "--quiet", "--file", "examples/kotlin", "compile", "exec:java"]
        part.check("examples/kotlin", example, env=maven, expect=says(ROTATED))
        for ending in (".jar", "-sources.jar", ".pom"):
            shutil.copy(made.with_name(made.stem + ending), output())
        if javadoc := part_uniffi.javadoc(part):
            shutil.copy(javadoc, output())
        starter = made.parents[2] / "baokit-spring-boot-starter" / version()
        install = ["mvn", "--quiet", "--file", "bindings/spring-boot", "clean", "install"]
        if part.check("the Spring Boot starter", install, env=maven):
            for ending in (".jar", "-sources.jar", ".pom"):
                shutil.copy(starter / f"baokit-spring-boot-starter-{version()}{ending}", output())


def xcframework(part: Part) -> None:
    """the Swift package with its XCFramework, run on macOS and in an iOS simulator; needs Xcode"""
    if not shutil.which("xcodebuild"):
        raise CannotRun("xcodebuild is missing: the XCFramework needs a Mac with Xcode 16 or later")
    if part.check("the Swift package", ["bindings/uniffi/build", "swift-package"], env=remapped_paths(), timeout=LIMIT):
        for system in ("macos", "ios"):
            part.check(f"the smoke test, {system}", [*DEVSERVER, "bindings/uniffi/swift/smoke-test", system])
        shutil.copy(ROOT / "target" / "swift" / "baokit-swift.zip", output() / MOBILE["xcframework"].format(version()))


def sums(part: Part) -> None:
    """SBOMs (CycloneDX) and checksums of the packages"""
    _write_sboms(part, SBOMS)
    # The mobile packages may be missing, because they need the NDK or Xcode.
    built = [kind for kind, name in MOBILE.items() if (OUT / name.format(version())).exists()]
    if built:
        _write_sboms(part, {kind: "baokit-uniffi" for kind in built}, "--no-default-features")
    # Filter by version, because the folder may also contain older packages.
    files = sorted(OUT.glob(f"*-{version()}[-.]*"))
    sboms = sum(file.name.endswith(".cdx.json") for file in files)
    part.verdict("an SBOM for each package", sboms != len(SBOMS) + len(built) and f"found {sboms}")
    (OUT / "SHA256SUMS").write_text("".join(f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in files))
    for file in files:
        print(f"{file.stat().st_size / 1e6:7.2f} MB  {file.name}")
    for kind in MOBILE.keys() - built:
        print(f"   missing  {MOBILE[kind].format(version())}: see `tests/run {kind}`")


def _write_sboms(part: Part, sboms: dict[str, str], *options: str) -> None:
    command = [tools.crate("cargo-cyclonedx"), "cyclonedx", "--format", "json", "--spec-version", "1.5", "--target", "all"]
    part.check("cargo cyclonedx", [*command, *options])
    # cargo-cyclonedx writes an SBOM next to each manifest. Strip the absolute paths of this repository's crates.
    _, made = run(["git", "ls-files", "--others", "--exclude-standard", "--", "*.cdx.json"], timeout=60, quiet=True)
    for sbom in (ROOT / name for name in made.splitlines()):
        for kind, crate in sboms.items():
            if sbom.name == f"{crate}.cdx.json":
                (output() / f"baokit-{version()}-{kind}.cdx.json").write_text(sbom.read_text().replace(str(ROOT), ""))
        sbom.unlink()


def _wheel(system: str) -> Iterable[Path]:
    return OUT.glob(f"baokit-{version()}-*{system}.whl")


def _lacks(wanted: str, text: str) -> str:
    return "" if wanted in text else f"the output lacks {wanted}"


def version() -> str:
    """Returns the workspace's version."""
    found = re.search(r'^version = "(.+)"$', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)
    if not found:
        raise CannotRun("Cargo.toml has no version")
    return found[1]


def output() -> Path:
    """Creates and returns the folder for the packages."""
    OUT.mkdir(parents=True, exist_ok=True)
    return OUT


def remapped_paths() -> dict[str, str]:
    """Returns an environment that keeps local paths out of the binaries."""
    cargo = os.environ.get("CARGO_HOME") or Path.home() / ".cargo"
    return {"RUSTFLAGS": f"--remap-path-prefix={cargo}=/cargo --remap-path-prefix={ROOT}=/baokit"}


def _builders() -> dict[str, str]:
    """Returns an environment with maturin, Zig and auditwheel."""
    folder = tools.python_packages(ROOT / "tests" / "release" / "requirements.txt")
    return {"PATH": f"{folder / 'bin'}:{os.environ['PATH']}", "PYTHONPATH": str(folder), **remapped_paths()}
