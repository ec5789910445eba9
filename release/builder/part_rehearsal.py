"""Publishes target/packages to registries on 127.0.0.1 with release/publish.py, and installs each package from there."""

import filecmp
import json
import os
import re
import shutil
import sys
import tarfile
import tempfile
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from xml.etree import ElementTree

import built
import jvm
import part_android
import part_release
import part_wasm
import quickstarts
import repository
import servers
import tools
from children import ROOT, output, run, server
from part_release import LIMIT, OUT, lacks
from ports import free_port
from report import Part, says

FIXTURES = ROOT / "release" / "tools"
VERSION = repository.version()
# release.yml stamps the packages with this URL. A local build has none.
URL = "{GITHUB_SERVER_URL}/{GITHUB_REPOSITORY}".format_map(os.environ) if "GITHUB_REPOSITORY" in os.environ else ""
GITHUB = "https://127.0.0.1/owner/baokit"
PUBLISH = ROOT / "release" / "publish.py"
PLATFORMS = ROOT / "release" / "platforms.py"
NO_RUST = {"PATH": os.pathsep.join(it for it in os.get_exec_path() if not any(Path(it, x).exists() for x in ("cargo", "rustc")))}


def rehearsal(part: Part) -> None:
    """quick builds of the packages in a stamped copy of the checkout, followed by `registries`"""
    if "BAOKIT_STAMPED_COPY" not in os.environ:
        copy, names = ROOT / "target" / "rehearsal", output(["git", "ls-files", "-zco", "--exclude-standard"]).split("\0")
        output(["rm", "-rf", *(it for it in copy.glob("*") if it.name != "target"), copy / "target" / "packages"])
        output(["git", "init", copy])
        output(["cp", "-a", "--parents", *(name for name in names if (ROOT / name).is_file()), copy])
        part.require("release/stamp.py", [copy / "release" / "stamp.py", "https://example.invalid/owner/baokit"])
        env = {"GITHUB_SERVER_URL": "https://example.invalid", "GITHUB_REPOSITORY": "owner/baokit", "BAOKIT_STAMPED_COPY": "1"}
        env["CARGO_TARGET_DIR"] = str(copy / "target")
        part.check("the rehearsal in the copy", [copy / "tests" / "run", "rehearsal"], env=env, timeout=LIMIT)
        return
    part_release.crates(part)
    part_release.maturin(part, "sdist")
    part_release.maturin(part, "build", "--locked", "--profile=quick", RUSTFLAGS="")
    part_wasm.build(part)
    part.require("allow publishing the quick build", ["npm", "pkg", "delete", "private"], cwd=ROOT / "target" / "npm")
    part.require("npm pack", ["npm", "pack", ROOT / "target" / "npm", "--pack-destination", OUT])
    programs = built.programs("baokit-bindgen")
    part_release.pack_jars(part, programs)
    part_android.build_with(part, programs, programs / part_android.LIBRARY)
    part_android.pack(part)
    # The debug binary takes the place of the static one.
    with tarfile.open(OUT / f"baokit-{VERSION}-x86_64-unknown-linux-musl.tar.gz", "w:gz", compresslevel=1) as archive:
        archive.add(built.program("baokit"), "baokit")
    part_release.write_checksums()
    command = [PLATFORMS, "quickstarts", OUT, "linux-x86_64"]
    part.check("release/platforms.py", command, env={"MAVEN_OPTS": jvm.REPOSITORY}, expect=says("linux-x86_64: ok"))
    registries(part)


def registries(part: Part) -> None:
    """publishes target/packages to local registries, repeatedly; installs each package by name, and runs its quickstart"""
    scan = [sys.executable, "-B", "release/builder/test_publish.py"]
    part.check("publish.py waits for npm's scan", scan, env={"PYTHONPATH": str(ROOT / "tests" / "lib")})
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        folder, mocks, pypi, npm = Path(name), *(f"127.0.0.1:{free_port()}" for _ in range(3))
        env = _start(stack, folder, mocks, pypi, npm)
        _publish(part, folder, env, {
            "crates": [OUT, "local"], "maven": [OUT, f"http://{mocks}/portal"], "github": [OUT, GITHUB],
            "pypi": [OUT, f"http://{pypi}/", f"http://{pypi}/simple/"], "npm": [OUT, f"http://{npm}/"],
        })
        python = {"PIP_INDEX_URL": f"http://{pypi}/simple/", "PIP_NO_CACHE_DIR": "1"}
        # Otherwise pip would fall back to the sdist, for which maturin downloads Rust.
        quickstarts.python(part, f"baokit=={VERSION}", VERSION, python | NO_RUST | {"PIP_ONLY_BINARY": "baokit"}, URL)
        # Unoptimised, because pip compiles every dependency again.
        source = {"PIP_NO_BINARY": "baokit", "CARGO_PROFILE_QUICK_OPT_LEVEL": "0", "CARGO_TARGET_DIR": f"{folder}/sdist"}
        quickstarts.python(part, f"baokit=={VERSION}", VERSION, python | source, URL)
        _install_npm(part, folder / "application", NO_RUST | {"NPM_CONFIG_USERCONFIG": env["NPM_CONFIG_USERCONFIG"]})
        _install_crates(part, folder, {"CARGO_HOME": env["CARGO_HOME"]})
        _install_jars(part, folder)


def _start(stack: ExitStack, folder: Path, mocks: str, pypi: str, npm: str) -> dict[str, str]:
    """Starts the registries. Returns an environment in which the tools have only their addresses and credentials."""
    shutil.copytree(FIXTURES / "home", folder, dirs_exist_ok=True)
    for file in [it for it in folder.rglob("*") if it.is_file()]:
        file.write_text(file.read_text().format(folder=folder, mocks=mocks, npm=npm))
    for name in ("pypi", "application"):
        (folder / name).mkdir()
    gpg = ["gpg", "--homedir", folder, "--quiet", "--batch", "--pinentry-mode=loopback", "--passphrase=passphrase"]
    output([*gpg, "--quick-generate-key", "rehearsal", "ed25519"])
    mock = [sys.executable, FIXTURES / "mock_registries.py", folder, mocks.split(":")[1]]
    pypiserver = [sys.executable, "-m", "pypiserver", "run", "-i127.0.0.1", "-p", pypi.split(":")[1], "-a.", "-P."]
    verdaccio = [tools.npm_packages("verdaccio", FIXTURES) / ".bin" / "verdaccio", "--config", folder / "verdaccio.yaml"]
    env = {"GNUPGHOME": str(folder), "PYTHONPATH": str(tools.python_packages(FIXTURES / "pypiserver.txt"))}
    commands = {f"{mocks}/crates/index/config.json": mock, pypi: [*pypiserver, folder / "pypi"], f"{npm}/-/ping": verdaccio}
    for url, command in commands.items():
        stack.enter_context(server(command, env=env))
        servers.request(f"http://{url}", token="")
    return {
        "PATH": f"{tools.python_packages(ROOT / 'release' / 'requirements.txt') / 'bin'}:{os.environ['PATH']}",
        "CARGO_HOME": f"{folder}/cargo", "GH_CONFIG_DIR": f"{folder}/gh", "NPM_CONFIG_USERCONFIG": f"{folder}/npmrc",
        "UV_PUBLISH_TOKEN": "token", "GH_ENTERPRISE_TOKEN": "token", "GH_NO_UPDATE_NOTIFIER": "1", "GH_TELEMETRY": "false",
        "MAVEN_CENTRAL_USERNAME": "user", "MAVEN_CENTRAL_PASSWORD": "password", "MAVEN_GPG_PASSPHRASE": "passphrase",
        "MAVEN_GPG_KEY": output([*gpg, "--armor", "--export-secret-keys"]),
    }


def _publish(part: Part, folder: Path, env: dict[str, str], registries: dict[str, list[str | Path]]) -> None:
    def expect(message: str, *arguments: str | Path, fails: bool = True, **overrides: str) -> None:
        status, text = run([PUBLISH, *arguments], env=env | overrides, timeout=quickstarts.LIMIT, quiet=True)
        is_wrong = (status != 0) != fails or message not in text or env["MAVEN_GPG_KEY"].partition("\n\n")[2][:20] in text
        part.verdict(f"publish.py {arguments[0]}: {message or 'passes'}", is_wrong and f"exit status {status}: {text}")

    expect("", "guard", GITHUB, "protected", f"v{VERSION}", fails=False)
    expect("doesn't match the version", "guard", GITHUB, "protected", f"v{VERSION}-rc.1")
    for environment in ("missing", "unprotected"):
        expect("has no required reviewers", "guard", GITHUB, environment, f"v{VERSION}")
    expect("can't import", "maven", *registries["maven"], MAVEN_GPG_KEY=env["MAVEN_GPG_KEY"].replace("\n\n", "\n")[:-200])
    expect("current user token", "maven", *registries["maven"], MAVEN_CENTRAL_PASSWORD="wrong")
    for name, message in {"crates": "too many new crates", "maven": "not on a key server", "github": "interrupted"}.items():
        expect(message, name, *registries[name])
    expect("", "maven", _without_phone_packages(folder), registries["maven"][1], fails=False)
    artifacts = sorted(it.name for it in (folder / "maven").glob("org/baokit/*"))
    part.verdict("a release without the AAR", artifacts != ["baokit", "baokit-spring-boot-starter"] and f"it has {artifacts}")
    # The state of PyPI after an interrupted upload.
    shutil.copy(OUT / f"baokit-{VERSION}.tar.gz", folder / "pypi")
    for name, arguments in registries.items():
        expect("", name, *arguments, fails=False)
        expect("already", name, *arguments, fails=False)
    names = ["SHA256SUMS", *(OUT / "SHA256SUMS").read_text().split()[1::2]]
    for name, files in {"github": names, "crates": [it for it in names if it.endswith(".crate")]}.items():
        _, different, missing = filecmp.cmpfiles(OUT, folder / name, files, shallow=False)
        part.verdict(f"{name} has the files of SHA256SUMS", ", ".join(different + missing))
    tarball, crate = folder / f"baokit-{VERSION}.tgz", folder / f"baokit-devserver-{VERSION}.crate"
    for file, name, message in ((tarball, "npm", "has another"), (crate, "crates", "this checkout differs")):
        file.write_text("a different build")
        for digest, reason in {"0": "doesn't match SHA256SUMS", output(["sha256sum", file])[:64]: message}.items():
            (folder / "SHA256SUMS").write_text(f"{digest}  {file.name}\n")
            expect(reason, name, folder, registries[name][1])


def _without_phone_packages(folder: Path) -> Path:
    """Returns a folder with the packages of a release that leaves out the AAR and the Swift package."""
    packages = folder / "without-phones"
    packages.mkdir()
    lines = (OUT / "SHA256SUMS").read_text().splitlines(keepends=True)
    lines = [line for line in lines if not re.search(r"baokit-android-|-swift\.zip|-(aar|xcframework)\.cdx", line)]
    for line in lines:
        (packages / line.split()[1]).symlink_to(OUT / line.split()[1])
    (packages / "SHA256SUMS").write_text("".join(lines))
    return packages


def _install_npm(part: Part, project: Path, env: dict[str, str]) -> None:
    part.require("npm install baokit", ["npm", "install", "baokit"], cwd=project, env=env)
    manifest = json.loads((project / "node_modules" / "baokit" / "package.json").read_text())
    part.verdict("the npm package's URL", lacks(URL, manifest.get("repository", {}).get("url", "")))
    expect = says("    expose  the token is now second-value")
    part.check("npx baokit quickstart", ["npx", "baokit", "quickstart"], cwd=project, env=env, expect=expect)


def _install_crates(part: Part, folder: Path, env: dict[str, str]) -> None:
    for crate in folder.glob("crates/*.crate"):
        with tarfile.open(crate) as archive:
            manifest = archive.extractfile(f"{crate.stem}/Cargo.toml")
            part.verdict(f"the URL of {crate.stem}", lacks(URL and f'repository = "{URL}"', str(manifest and manifest.read())))
    install = ["cargo", "install", "--locked", "--debug", "--target-dir", folder / "target", "baokit-cli"]
    part.require("cargo install baokit-cli", install, cwd=folder, env=env, timeout=quickstarts.LIMIT)
    quickstarts.command(part, folder / "cargo" / "bin" / "baokit", VERSION)
    features = {"baokit": ["aws", "axum", "doctor", "opentelemetry"], "baokit-postgres": ["deadpool"], "baokit-devserver": []}
    dependencies = "".join(f'{name} = {{ version = "={VERSION}", features = {it} }}\n' for name, it in features.items())
    quickstarts.rust(part, "the quickstart with the published crates", dependencies, folder / "target", env)


def _install_jars(part: Part, folder: Path) -> None:
    # A new local repository, because the build has installed the same artifacts in the tests' own.
    maven = [*jvm.MAVEN[:-1], f"-Dmaven.repo.local={folder}/m2", "--quiet", "--settings", folder / "settings.xml"]
    check = partial(part.check, env=NO_RUST)
    baokit = folder / "cargo" / "bin" / "baokit"
    example = [baokit, "dev-server", *maven, f"-Dbaokit.build={folder}", "compile", "exec:java"]
    check("examples/kotlin", example, cwd=jvm.copy_project(ROOT / "examples" / "kotlin", str(folder)), expect=quickstarts.ROTATED)
    script = 'printf second-value | "$0" write secret/baokit/quickstart#token && "$@"'
    spring = [baokit, "dev-server", "sh", "-c", script, baokit, *maven, f"-Dbaokit.version={VERSION}"]
    starter = jvm.copy_project(FIXTURES / "spring", str(folder))
    check("the Spring Boot starter", [*spring, "spring-boot:run"], cwd=starter, expect=says("token: second-value"))
    if (OUT / f"baokit-android-{VERSION}.aar").exists():
        artifact = f"-Dartifact=org.baokit:baokit-android:{VERSION}:aar"
        check("the AAR", [*maven, f"{jvm.DEPENDENCY_PLUGIN}:get", artifact], cwd=folder)
    # The fields that Maven Central requires.
    fields = {"name": "", "description": "", "licenses/license/name": ""}
    fields |= {"url": URL, "scm/url": URL, "scm/connection": URL, "developers/developer/name": ""} if URL else {}
    for pom in OUT.glob(f"*-{VERSION}.pom"):
        project = ElementTree.parse(next((folder / "m2").rglob(pom.name)))
        found = {path: project.findtext("{*}" + path.replace("/", "/{*}")) for path in fields}
        part.verdict(pom.name, ", ".join(it for it, text in found.items() if not text or fields[it] not in text))
