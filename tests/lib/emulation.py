"""Cross-compiles for ARM, and runs the result under qemu-user, on the distribution's packages for that processor."""

import os
import platform
import re
import tempfile
from pathlib import Path
from typing import NamedTuple

import downloads
import jvm
import tools
from children import ROOT, output

# The libraries that the JVM loads without a display.
LIBRARIES = ("libc6", "libgcc-s1", "libstdc++6", "zlib1g")
JAVA_OPTIONS = (
    *jvm.OPTIONS,
    # The same classes are verified in the suite `uniffi`.
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-BytecodeVerificationRemote",
    # Otherwise JNA would start ldconfig to find this path.
    "-Djna.platform.library.path=/usr/lib",
)
UBUNTU_SOURCES = """\
deb [signed-by={keyring}] http://ports.ubuntu.com/ubuntu-ports {release} main universe
deb [signed-by={keyring}] http://ports.ubuntu.com/ubuntu-ports {release}-updates main universe
"""


class Processor(NamedTuple):
    debian: str
    """The architecture of its packages."""
    rust: str
    gnu: str
    """The prefix of its C compiler."""
    qemu: str
    model: str
    """The emulated processor. qemu's default has extensions that are slow to emulate, such as SVE."""


ARM64 = Processor("arm64", "aarch64-unknown-linux-gnu", "aarch64-linux-gnu", "qemu-aarch64", "cortex-a72")
ARMV7 = Processor("armhf", "armv7-unknown-linux-gnueabihf", "arm-linux-gnueabihf", "qemu-arm", "cortex-a15")


def toolchain(processor: Processor) -> dict[str, str]:
    """Installs the compilers, and returns the environment in which cargo links for `processor`."""
    compiler = f"{processor.gnu}-gcc"
    tools.rust_target(processor.rust)
    tools.system_package(compiler, f"gcc-{processor.gnu}")
    # The compiler's package only recommends its C library.
    start_file = Path("/usr", processor.gnu, "lib", "crti.o")
    tools.system_package(str(start_file), f"libc6-dev-{processor.debian}-cross", start_file.exists)
    return {f"CARGO_TARGET_{processor.rust.upper().replace('-', '_')}_LINKER": compiler}


def command(processor: Processor, *words: str | Path) -> list[str | Path]:
    """Returns the command line that runs a binary for `processor`. That binary can't start another one."""
    return [processor.qemu, "-cpu", processor.model, "-L", _root(processor), *words]


def java(processor: Processor) -> list[str | Path]:
    """Returns the `java` command of a JRE for `processor`."""
    binary = _java(_root(processor))
    if processor != ARMV7:
        return command(processor, binary, *JAVA_OPTIONS)
    # Android's stack size. In this JVM's smaller default, an unoptimised library overflows at 100 levels of nesting.
    return command(processor, "-E", f"LD_PRELOAD={_wide_readdir(processor)}", binary, *JAVA_OPTIONS, "-Xss1m")


def _wide_readdir(processor: Processor) -> Path:
    """Builds the library that a 32-bit JVM needs in the emulator, and returns its path."""
    source = ROOT / "tests" / "platforms" / "processors" / "readdir.c"
    toolchain(processor)

    def build(folder: Path) -> None:
        output([f"{processor.gnu}-gcc", "-shared", "-fPIC", "-o", folder / "readdir.so", source])

    return downloads.cached(f"readdir-{processor.debian}", [source], build) / "readdir.so"


def _root(processor: Processor) -> Path:
    """Installs the emulator and a JRE, and returns the folder that the emulator uses as /."""
    tools.system_package(processor.qemu, "qemu-user")

    def install(root: Path) -> None:
        _unpack(processor.debian, root)
        # The JRE's installation script would create this archive of its classes, which speeds up each start.
        output([processor.qemu, "-L", root, _java(root), *JAVA_OPTIONS, "-Xshare:dump"])

    return downloads.cached(f"jre-{processor.debian}", [], install)


def _java(root: Path) -> Path:
    return next(root.glob("usr/lib/jvm/java-*/bin/java"))


def _unpack(architecture: str, root: Path) -> None:
    """Unpacks the distribution's default JRE and `LIBRARIES` into `root`, without their dependencies. Needs no privileges.

    The versions aren't pinned, because the archive removes a package when it is updated.
    """
    with tempfile.TemporaryDirectory() as folder:
        apt = _apt(architecture, Path(folder))
        downloads.retry([*apt, "update"])
        default = output(["apt-cache", *apt[2:], "depends", "default-jre-headless"])
        jre = re.findall(r"Depends: (openjdk-\d+-jre-headless)", default)
        downloads.retry([*apt, "download", *jre, *LIBRARIES], cwd=folder)
        for package in Path(folder).glob("*.deb"):
            output(["dpkg-deb", "--extract", package, root])
    # Newer packages expect /lib to be a link, and older ones install into it.
    if not (root / "lib").exists():
        (root / "lib").symlink_to("usr/lib")
    _confine_links(root)


def _apt(architecture: str, state: Path) -> list[str]:
    """Returns an apt-get command for another architecture, which leaves the system's package lists unchanged."""
    (state / "lists" / "partial").mkdir(parents=True)
    (state / "status").touch()
    options: dict[str, object] = {
        "APT::Architecture": architecture,
        "APT::Architectures": architecture,
        "Dir::State::Lists": state / "lists",
        "Dir::State::status": state / "status",
        "Dir::Cache": state,
    }
    system = platform.freedesktop_os_release()
    # Ubuntu's usual mirrors have only x86.
    if system["ID"] == "ubuntu":
        keyring = "/usr/share/keyrings/ubuntu-archive-keyring.gpg"
        (state / "sources.list").write_text(UBUNTU_SOURCES.format(keyring=keyring, release=system["VERSION_CODENAME"]))
        options |= {"Dir::Etc::SourceList": state / "sources.list", "Dir::Etc::SourceParts": "-"}
    return ["apt-get", "--quiet=2", *(f"--option={name}={value}" for name, value in options.items())]


def _confine_links(root: Path) -> None:
    """Redirects absolute links, such as the JRE's into /etc, to their targets below `root`."""
    for link in list(root.rglob("*")):
        if link.is_symlink() and link.readlink().is_absolute():
            target = root / link.readlink().relative_to("/")
            link.unlink()
            link.symlink_to(os.path.relpath(target, link.parent))
