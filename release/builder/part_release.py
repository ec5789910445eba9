"""The `release` group: builds all packages into target/packages. part_rehearsal.py installs them."""

import hashlib
import json
import os
import platform
import re
import shutil
import tarfile
import tempfile
import zipfile
from functools import partial
from pathlib import Path

import children
import jvm
import part_uniffi
import part_wasm
import quickstarts
import repository
import tools
from children import ROOT, run
from report import Part
from repository import version

OUT = ROOT / "target" / "packages"
CRATES = json.loads((ROOT / "release" / "crates.json").read_text())
CRATE_FILE = re.compile(r"(src|tests|benches)/.+\.(rs|json|hcl)$|Cargo\.|\.cargo_vcs_info\.json$|LICENSE-|README\.md$")
LICENCES = ("LICENSE-APACHE", "LICENSE-MIT")
WHEELS = {
    "x86_64-unknown-linux-gnu": "manylinux_2_28",
    "aarch64-unknown-linux-gnu": "manylinux_2_28",
    "x86_64-unknown-linux-musl": "musllinux_1_2",
    "aarch64-unknown-linux-musl": "musllinux_1_2",
}
BINARIES = ("x86_64-unknown-linux-musl", "aarch64-unknown-linux-musl")
# The jar's native libraries, in folders with JNA's platform names. Libraries built on other systems go here too.
LIBRARIES = ROOT / "target" / "libraries"
HOST = "x86_64-unknown-linux-gnu"
# Each target, and its library's name in the jar. JNA's folders don't distinguish the C libraries.
SYSTEMS = {
    HOST: "linux-x86-64/libbaokit_uniffi.so",
    "aarch64-unknown-linux-gnu": "linux-aarch64/libbaokit_uniffi.so",
    "x86_64-unknown-linux-musl": "linux-x86-64/libbaokit_uniffi_musl.so",
    "aarch64-unknown-linux-musl": "linux-aarch64/libbaokit_uniffi_musl.so",
}
# Each SBOM's name, and the crate that it describes. The npm package has three modules.
SBOMS = {
    "crate": "baokit", "cli": "baokit-cli", "wheel": "baokit-python", "jar": "baokit-uniffi",
    "npm": "baokit-wasm", "npm-service": "baokit-wasm-service", "npm-testing": "baokit-wasm-testing",
}
# The suites that package the mobile library, and their files.
MOBILE = {"aar": "baokit-android-{}.aar", "xcframework": "baokit-{}-swift.zip"}
LIMIT = 4 * 60 * 60
DEVSERVER = ("cargo", "run", "--quiet", "--locked", "--manifest-path", ROOT / "Cargo.toml", "-p", "baokit-devserver", "--")
# Maven Central requires a Javadoc jar. Legacy mode keeps the plugin from treating the starter as a named module.
JAVADOC = ("org.apache.maven.plugins:maven-javadoc-plugin:3.11.2:jar", "-DlegacyMode=true", "-Ddoclint=all,-missing")


def packages(part: Part) -> None:
    """release checks: consistent versions, and no stray files in crates"""
    current = version()
    part.verdict("the version has the form X.Y.Z", not re.fullmatch(r"[\d.]+", current) and "pre-releases aren't supported")
    # A project takes baokit's version either from its own file or from the command line.
    accepted = (f"<version>{current}</version>", "${baokit.version}")
    poms = {name: (ROOT / name).read_text() for name in repository.files("*/pom.xml")}
    stale = [name for name, text in poms.items() if "<artifactId>baokit" in text and not any(it in text for it in accepted)]
    part.verdict(f"{current} is the version of all packages", ", ".join(stale))
    if os.environ.get("GITHUB_REF_TYPE") == "tag":
        part.verdict("the tag matches the version", os.environ["GITHUB_REF_NAME"] != f"v{current}" and "it differs")
    part.verdict("the crates require each other's exact version", ", ".join(_unpinned(current)))
    for crate in CRATES:
        command = ["cargo", "package", "--quiet", "--list", "--allow-dirty", "--locked", "-p", crate]
        files = children.output(command).splitlines()
        stray = [name for name in files if not CRATE_FILE.match(name)]
        missing = [f"there is no {name}" for name in ("src/lib.rs", "README.md", *LICENCES) if name not in files]
        part.verdict(f"the files of {crate}", ", ".join(stray + missing))


def _unpinned(current: str) -> list[str]:
    """Describes each dependency between published crates that accepts another version than `current`."""
    text = children.output(["cargo", "metadata", "--no-deps", "--format-version=1", "--quiet"])
    published = [it for it in json.loads(text[text.index("{") :])["packages"] if it["name"] in CRATES]
    return [
        f"{crate['name']} requires {it['name']} {it['req']}"
        for crate in published
        for it in crate["dependencies"]
        if it["name"] in CRATES and it["kind"] != "dev" and it["req"] != f"={current}"
    ]


def crates(part: Part) -> None:
    """the crates"""
    # `registries` compiles them. release/stamp.py may have changed the manifests.
    command = ["cargo", "package", "--locked", "--no-verify", "--allow-dirty", *(f"--package={name}" for name in CRATES)]
    part.require("cargo package", command, timeout=LIMIT)
    for name in CRATES:
        shutil.copy(tools.target_folder() / "package" / f"{name}-{version()}.crate", output())


def wheels(part: Part) -> None:
    """the sdist, and wheels for Linux with glibc and with musl"""
    maturin(part, "sdist")
    for target, system in WHEELS.items():
        tools.rust_target(target)
        maturin(part, "build", "--locked", "--profile=wheel", "--zig", f"--target={target}", f"--compatibility={system}")
        name = f"{system}_{target.split('-')[0]}"
        [wheel] = OUT.glob(f"baokit-{version()}-*{name}.whl")
        _check_licences(part, wheel)
        # auditwheel doesn't recognize musl wheels that Zig linked.
        if "gnu" in target:
            part.check(f"auditwheel, {name}", ["auditwheel", "show", wheel], env=builders(), expect=partial(lacks, f'"{name}"'))


def maturin(part: Part, *arguments: str, **env: str) -> None:
    """Builds a wheel or the sdist."""
    command = ["maturin", *arguments, "--manifest-path=python/Cargo.toml", "--out", output()]
    part.require(" ".join(("maturin", *arguments)), command, env=builders() | env, timeout=LIMIT)


def binaries(part: Part) -> None:
    """the `baokit` command for Linux, statically linked"""
    tools.system_package("readelf", "binutils")
    build = ["cargo-zigbuild", "build", "--release", "--locked", "-p", "baokit-cli", "--config", "profile.release.strip=true"]
    for target in BINARIES:
        tools.rust_target(target)
        if part.check(f"the binary for {target}", [*build, "--target", target], env=builders(), timeout=LIMIT):
            _pack_binary(part, tools.target_folder() / target / "release" / "baokit", target)


def _pack_binary(part: Part, binary: Path, target: str) -> None:
    headers = ["readelf", "--program-headers", binary]
    part.check(f"it is static, {target}", headers, expect=lambda text: "INTERP" in text and "it needs a dynamic loader")
    archive = output() / f"baokit-{version()}-{target}.tar.gz"
    with tarfile.open(archive, "w:gz") as tar:
        for file in (binary, *(ROOT / name for name in LICENCES)):
            tar.add(file, file.name, filter=_owned_by_root)
    if target.startswith(platform.machine()):
        with tempfile.TemporaryDirectory() as folder:
            if part.check("unpack the archive", ["tar", "-xzf", archive, "-C", folder]):
                quickstarts.command(part, Path(folder) / "baokit", version())


def _owned_by_root(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = 0
    member.uname = member.gname = "root"
    return member


def npm(part: Part) -> None:
    """the tarball for npm"""
    part.require("npm pack", ["npm", "pack", part_wasm.package(part), "--pack-destination", output()])


def jar(part: Part) -> None:
    """the jar, with libraries for glibc, for musl, and for the other systems in target/libraries; the Spring Boot starter"""
    for triple, entry in SYSTEMS.items():
        # UniFFI generates the Kotlin sources from the symbols of this machine's library, so only its copy is stripped.
        strip = f"profile.release.package.baokit-uniffi.strip={json.dumps(triple != HOST)}"
        generator = ["--features", "cli"] if triple == HOST else []
        jar_library(part, triple, "--release", "--config", strip, *generator)
        (LIBRARIES / entry).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(tools.target_folder() / triple / "release" / "libbaokit_uniffi.so", LIBRARIES / entry)
    part.require("strip", ["strip", LIBRARIES / SYSTEMS[HOST]])
    pack_jars(part, tools.target_folder() / HOST / "release")


def jar_library(part: Part, triple: str, *options: str | Path) -> None:
    """Builds the jar's library for Linux with Zig, which links the unwinder statically, so that it needs no libgcc."""
    tools.rust_target(triple)
    env, target = builders(), f"{triple}.2.28"
    if triple.endswith("-musl"):
        # By default these targets link musl statically, which rules out a shared library.
        env["RUSTFLAGS"] += " -Ctarget-feature=-crt-static"
        target = triple
    command = ["cargo-zigbuild", "build", "--locked", "-p", "baokit-uniffi", *options, "--target", target]
    part.require(f"the library for {triple}", command, env=env, timeout=LIMIT)


def pack_jars(part: Part, built: Path) -> None:
    """Packs the jar and the starter. `built` has the source generator and this machine's library."""
    # Use the `uniffi` suite's Maven repository, so that the user's own jars aren't replaced.
    env = {"MAVEN_OPTS": jvm.REPOSITORY, "BAOKIT_BUILT": str(built)}
    part.require("bindings/uniffi/build kotlin", ["bindings/uniffi/build", "kotlin"], env=env)
    if LIBRARIES.exists():
        part.require("all libraries in the jar", ["jar", "--update", "--file", _artifact("baokit"), "-C", LIBRARIES, "."])
    shutil.copy(part_uniffi.javadoc(part), output())
    starter = [*jvm.MAVEN, "--quiet", "--file", "bindings/spring-boot", "clean", "compile", *JAVADOC, "install"]
    part.require("the Spring Boot starter", starter)
    shutil.copy(_artifact("baokit-spring-boot-starter", "-javadoc.jar"), OUT)
    for name in ("baokit", "baokit-spring-boot-starter"):
        for ending in (".jar", "-sources.jar", ".pom"):
            shutil.copy(_artifact(name, ending), OUT)
        _check_licences(part, _artifact(name))


def _check_licences(part: Part, package: Path) -> None:
    with zipfile.ZipFile(package) as archive:
        found = {Path(name).name: archive.read(name) for name in archive.namelist() if name.endswith(LICENCES)}
    wrong = [f"{name} is missing or differs" for name in LICENCES if found.get(name) != (ROOT / name).read_bytes()]
    part.verdict(f"the licences in {package.name}", ", ".join(wrong))


def _artifact(name: str, ending: str = ".jar") -> Path:
    """Returns the path of a file in the tests' Maven repository."""
    return Path(jvm.BUILD, "m2", "org", "baokit", name, version(), f"{name}-{version()}{ending}")


def xcframework(part: Part) -> None:
    """the Swift package with its XCFramework, run on macOS and in an iOS simulator"""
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
    sboms = len([*OUT.glob(f"baokit-{version()}-*.cdx.json")])
    part.verdict("an SBOM for each package", sboms != len(SBOMS) + len(built) and f"found {sboms}")
    write_checksums()
    for kind in MOBILE.keys() - built:
        print(f"   missing  {MOBILE[kind].format(version())}: see `tests/run {kind}`")


def write_checksums() -> None:
    """Writes SHA256SUMS, which lists the files to publish. The folder may also contain older versions."""
    files = sorted(OUT.glob(f"*-{version()}[-.]*"))
    (OUT / "SHA256SUMS").write_text("".join(f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in files))
    for file in files:
        print(f"{file.stat().st_size / 1e6:7.2f} MB  {file.name}")


def _write_sboms(part: Part, sboms: dict[str, str], *options: str) -> None:
    command = [tools.crate("cargo-cyclonedx"), "cyclonedx", "--format", "json", "--spec-version", "1.5", "--target", "all"]
    part.check("cargo cyclonedx", [*command, *options])
    # cargo-cyclonedx writes an SBOM next to each manifest. Strip the absolute paths of this repository's crates.
    _, untracked = run(["git", "ls-files", "--others", "--exclude-standard", "--", "*.cdx.json"], timeout=60, quiet=True)
    for sbom in (ROOT / name for name in untracked.splitlines()):
        for kind, crate in sboms.items():
            if sbom.name == f"{crate}.cdx.json":
                (output() / f"baokit-{version()}-{kind}.cdx.json").write_text(sbom.read_text().replace(str(ROOT), ""))
        sbom.unlink()


def lacks(wanted: str, text: str) -> str:
    """Returns a failure message unless `text` contains `wanted`."""
    return "" if wanted in text else f"the output lacks {wanted}"


def output() -> Path:
    """Creates and returns the folder for the packages."""
    OUT.mkdir(parents=True, exist_ok=True)
    return OUT


def remapped_paths() -> dict[str, str]:
    """Returns an environment that keeps local paths out of the binaries."""
    cargo = os.environ.get("CARGO_HOME") or Path.home() / ".cargo"
    return {"RUSTFLAGS": f"--remap-path-prefix={cargo}=/cargo --remap-path-prefix={ROOT}=/baokit"}


def builders() -> dict[str, str]:
    """Returns an environment with maturin, Zig and auditwheel."""
    folder = tools.python_packages(ROOT / "release" / "tools" / "requirements.txt")
    return {"PATH": f"{folder / 'bin'}:{os.environ['PATH']}", "PYTHONPATH": str(folder), **remapped_paths()}
