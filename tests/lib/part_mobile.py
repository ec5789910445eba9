"""Checks the Rust library of the Android and Apple packages: its dependencies, its size, and its targets."""

import re
from pathlib import Path

import part_release
import repository
import swift
import tools
from children import output
from emulation import ARM64, toolchain
from report import Part

MOBILE = ("--locked", "-p", "baokit-uniffi", "--no-default-features")
ANDROID_TARGETS = ("aarch64-linux-android", "armv7-linux-androideabi", "x86_64-linux-android")
# The release suite `xcframework` compiles the simulator's targets too.
IOS_TARGET = "aarch64-apple-ios"
# Each target, and its processor as llvm-objdump names it.
MACOS_TARGETS = {"aarch64-apple-darwin": "ARM64", "x86_64-apple-darwin": "X86_64"}
# Rust's standard library links these. Any other library would have to be named in the Swift package.
MACOS_LIBRARIES = {"/usr/lib/libSystem.B.dylib", "/usr/lib/libiconv.2.dylib", "/usr/lib/libcharset.1.dylib"}
# The Rust transport, the search for AWS credentials, and the crates that compile or link C code.
FORBIDDEN = re.compile(r"(reqwest|reqsign|hyper|tokio|rustls)(-.+)?|cc|cmake|bindgen|pkg-config")
LIBRARY = "libbaokit_uniffi.so"
RELEASE_BUILD = ("cargo", "rustc", *MOBILE, "--lib", "--crate-type=cdylib", "--profile=mobile")
PAGE_SIZE = ("--", "-Clink-arg=-Wl,-z,max-page-size=16384")
# The last release's library on x86-64, in bytes. The limit only catches accidents.
RELEASED_SIZE = 3_670_000
MAX_SIZE = RELEASED_SIZE * 11 // 10


def mobile(part: Part) -> None:
    """the mobile library has no HTTP stack, async runtime, TLS library, AWS library or C code"""
    missed = {"reqwest", "reqsign-core", "tokio", "rustls", "cc"} - _forbidden("--locked", "-p", "baokit-uniffi")
    part.verdict("the check detects them in the desktop library", ", ".join(sorted(missed)))
    targets = [f"--target={target}" for target in (*ANDROID_TARGETS, IOS_TARGET, *MACOS_TARGETS)]
    part.verdict("the mobile library has none", ", ".join(sorted(_forbidden(*MOBILE, *targets))))


def targets(part: Part) -> None:
    """compiles the mobile library for Android and iOS, and links it for macOS with Zig"""
    linux = swift.mobile_library()
    # The build for Linux has already compiled the macros there.
    folder = linux.parent
    options = [*MOBILE, "--lib", "--target-dir", folder]
    # A static library needs no linker, which only the NDK and Xcode have.
    for target in (*ANDROID_TARGETS, IOS_TARGET):
        tools.rust_target(target)
        part.check(target, ["cargo", "rustc", *options, "--crate-type=staticlib", "--target", target])
    exports = _uniffi_symbols(_objdump("--dynamic-syms", linux / LIBRARY))
    part.verdict(f"the library for Linux exports {len(exports)} UniFFI symbols", not exports and "llvm-objdump lists none")
    for target in MACOS_TARGETS:
        tools.rust_target(target)
        link = ["cargo-zigbuild", "rustc", *options, "--crate-type=cdylib", "--target", target]
        if part.check(target, link, env=part_release.builders()):
            _check_dylib(part, target, folder / target / "debug" / "libbaokit_uniffi.dylib", exports)


def linux_library(part: Part, stripped: Path) -> None:
    """Builds and strips the mobile library for this machine, with Android's page size, and checks its size."""
    part.require("the mobile library", [*RELEASE_BUILD, *PAGE_SIZE])
    part.require("strip", ["strip", "-o", stripped, tools.target_folder() / "mobile" / LIBRARY])
    size = stripped.stat().st_size
    print(f"the mobile library, stripped: {size / 1e6:.2f} MB")
    part.verdict(f"it is smaller than {MAX_SIZE / 1e6:.2f} MB", size >= MAX_SIZE and f"it has {size} bytes")


def print_arm64_size(part: Part, folder: Path) -> None:
    """Prints the size on the processor of most phones. It builds for Linux, which needs no NDK."""
    build = [*RELEASE_BUILD, "--target", ARM64.rust, *PAGE_SIZE]
    part.require("the mobile library for arm64", build, env=toolchain(ARM64))
    stripped = folder / "arm64.so"
    part.require("strip", [f"{ARM64.gnu}-strip", "-o", stripped, tools.target_folder() / ARM64.rust / "mobile" / LIBRARY])
    print(f"the mobile library for arm64, stripped: {stripped.stat().st_size / 1e6:.2f} MB")


def _check_dylib(part: Part, target: str, library: Path, exports: set[str]) -> None:
    header = _objdump("--macho", "--private-header", library)
    missing = {"MH_MAGIC_64", MACOS_TARGETS[target], "DYLIB", "NOUNDEFS"} - set(header.split())
    part.verdict(f"{target}: a dynamic library for this processor, without undefined symbols", missing and header)
    exported = _uniffi_symbols(_objdump("--macho", "--exports-trie", library))
    part.verdict(f"{target}: it exports the same UniFFI symbols as on Linux", ", ".join(sorted(exported ^ exports)))
    # The first entry is the library's own name.
    needed = set(re.findall(r"^\t(.+) \(compatibility", _objdump("--macho", "--dylibs-used", library), re.MULTILINE)[1:])
    part.verdict(f"{target}: it needs only the C library", not (needed and needed <= MACOS_LIBRARIES) and f"it needs {needed}")


def _uniffi_symbols(listing: str) -> set[str]:
    """Returns the names without the underscore that Mach-O prefixes."""
    return set(re.findall(r"\s_?((?:uniffi|ffi|UNIFFI)_\w+)$", listing, re.MULTILINE))


def _objdump(*arguments: str | Path) -> str:
    tools.system_package("llvm-objdump", "llvm")
    return str(output(["llvm-objdump", *arguments]))


def _forbidden(*scope: str) -> set[str]:
    names = {line.split()[0] for line in repository.dependencies("{p}", "--edges=normal,build", *scope)}
    return set(filter(FORBIDDEN.fullmatch, names))
