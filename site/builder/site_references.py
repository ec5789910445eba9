"""Generates the site's API references, and checks that their public items have descriptions."""

import json
import re
import shutil
import sys
from collections.abc import Iterable
from pathlib import Path

import jvm
import part_wasm
import tools
from children import ROOT, run
from part_lint import EXEMPT
from report import COLOUR, LIMIT, Part

CONFIG = ROOT / "site"
WORK = ROOT / "target" / "site-build"

CRATES = ("baokit", "baokit-core", "baokit-service", "baokit-devserver")
# The npm package's entry points. The first that exports an item documents it.
ENTRY_POINTS = {
    "baokit": "The client, its options, results and errors.",
    "baokit/sys": "The operator API: nodes, unsealing, Raft, mounts, policies and AppRole.",
    "baokit/service": "The Secrets API as a fetch handler.",
    "baokit/testing": "An in-memory OpenBao for tests.",
    "baokit/pg": "A node-postgres pool that logs in with a kept credential.",
    "baokit/opentelemetry": "Traces and metrics for OpenTelemetry.",
    "baokit/init": "The client without its WebAssembly module, for applications that load the module themselves.",
}
# These are plain files.
OTHER_EXPORTS = {"baokit/baokit.wasm", "baokit/package.json"}

IMPLEMENTORS = re.compile(r'<script src="[./]*(trait\.impl/[^"]+)"')
TYPEDOC_UNDESCRIBED = re.compile(r"\[warning\] (\S+) \(\w+\), defined in baokit/(\S+), does not have any documentation\n")
DOKKA_UNDESCRIBED = re.compile(r"\[WARNING\] Undocumented: ([\w.]+/(\w*)/?(\w*).*)\n")
KOTLIN_DECLARATION = re.compile(r"^public (?:\w+ )*(?:class|interface|object|typealias|fun|val) (\w+)", re.MULTILINE)


def warnings(text: str) -> str:
    """Returns the warnings and errors in a tool's output."""
    return "\n".join(re.findall(r"^\W*(?:warning|error)\b.*", text, re.MULTILINE | re.IGNORECASE))


def rust(part: Part, folder: Path) -> None:
    """Runs rustdoc. The workspace denies `missing_docs`."""
    target = tools.target_folder() / "site-rust"
    # `-Zrustdoc-map` links other crates' items to docs.rs. Enabling it recompiles dependencies, hence the separate folder.
    env = {"RUSTC_BOOTSTRAP": "1", "CARGO_TARGET_DIR": str(target)}
    env["RUSTDOCFLAGS"] = "-D warnings -Zunstable-options --enable-index-page --cfg docsrs"
    packages = [word for name in CRATES for word in ("-p", name)]
    # Our futures' pages quote the docs of futures-util, whose links to `std` resolve only with that feature.
    features = "baokit/aws,baokit/axum,baokit/doctor,baokit/opentelemetry,futures-util/std"
    scope = ["--locked", "--lib", *packages, "--features", features]
    # rustdoc links to another of our crates only if its folder exists, and Cargo removes that while it documents the crate.
    # So create the folders, and document one crate at a time.
    shutil.rmtree(target / "doc", ignore_errors=True)
    for name in CRATES:
        (target / "doc" / name.replace("-", "_")).mkdir(parents=True)
    document = ["cargo", "doc", "-Zrustdoc-map", "--no-deps", "--jobs=1", *scope]
    checked = part.check("cargo check", ["cargo", "check", *scope], env=env)
    if checked and part.check("rustdoc", document, env=env, expect=warnings):
        shutil.copytree(target / "doc", folder)
        _add_missing_scripts(folder)
        part.check("a search finds the main methods first", ["node", Path(__file__).with_name("rustdoc_search.mjs"), folder])


def _add_missing_scripts(folder: Path) -> None:
    """Creates the script that a trait's page loads. rustdoc omits it if it has no implementations to list."""
    for page in folder.rglob("trait.*.html"):
        for name in IMPLEMENTORS.findall(page.read_text()):
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).touch()


def python(part: Part, folder: Path, environment: dict[str, str]) -> None:
    """Writes the pages that mkdocstrings fills in when the manual is built."""
    status, text = run([sys.executable, CONFIG / "python_api.py", folder], timeout=LIMIT, env=environment, quiet=True)
    if part.verdict("griffe", status != 0 and text):
        items = (line.partition(" ") for line in text.splitlines())
        _described(part, "Python", (name for file, _, name in items if file not in EXEMPT))


def typescript(part: Part, folder: Path) -> None:
    """Runs TypeDoc on the built package, because wasm-bindgen generates the declarations of most methods."""
    package = WORK / "npm"
    part_wasm.build(part, package)
    exports = {"baokit" + name[1:] for name in json.loads((package / "package.json").read_text())["exports"]}
    part.verdict("ENTRY_POINTS has every export", ", ".join(sorted(exports - OTHER_EXPORTS - set(ENTRY_POINTS))))
    # TypeDoc would name each module after its file, so give it one file per entry point that re-exports it.
    entries = [package / f"entry-{index}.d.ts" for index in range(len(ENTRY_POINTS))]
    for file, (name, description) in zip(entries, ENTRY_POINTS.items(), strict=True):
        module = name.partition("/")[2] or "index"
        file.write_text(f'/**\n * {description}\n * @module {name}\n */\nexport * from "./{module}.js";\n')
    options = {"strict": True, "module": "nodenext", "target": "esnext", "types": []}
    (package / "tsconfig.json").write_text(json.dumps({"compilerOptions": options, "files": [file.name for file in entries]}))
    (package / "node_modules").symlink_to(tools.npm_packages("site", CONFIG))
    command = ["node_modules/.bin/typedoc", "--options", CONFIG / "typedoc.json", "--out", folder, *entries]
    status, text = run(command, timeout=LIMIT, cwd=package, quiet=True)
    text = re.sub(r"\[warning\] Found 0 errors.*", "", COLOUR.sub("", text))
    part.verdict("TypeDoc", warnings(TYPEDOC_UNDESCRIBED.sub("", text)) or (status != 0 and f"it failed: {text}"))
    _described(part, "TypeScript", (name for name, file in TYPEDOC_UNDESCRIBED.findall(text) if f"wasm/npm/{file}" not in EXEMPT))


def kotlin(part: Part, folder: Path) -> None:
    """Runs Dokka on the handwritten and generated sources."""
    jvm.install_jar()
    goals = ["generate-sources", "org.jetbrains.dokka:dokka-maven-plugin:dokka@site", f"-Dbaokit.reference={folder}"]
    print("running Dokka, which takes about two minutes", flush=True)
    # Any warning fails the check. Maven would warn if a mirror lacks the optional list of its groups' prefixes, and the JVM
    # because Dokka uses `sun.misc.Unsafe`.
    command = [*jvm.MAVEN, "-Daether.remoteRepositoryFilter.prefixes=false", "--file", jvm.BINDING / "kotlin", *goals]
    env = {"JDK_JAVA_OPTIONS": "--sun-misc-unsafe-memory-access=allow"}
    status, text = run(command, timeout=LIMIT, env=env, quiet=True)
    part.verdict("Dokka", warnings(DOKKA_UNDESCRIBED.sub("", text)) or (status != 0 and f"it failed: {text[-2000:]}"))
    # Dokka names an item's top-level declaration, but not its file.
    sources = [ROOT / name for name in EXEMPT if name.startswith("bindings/uniffi/kotlin/")]
    exempt = {name for file in sources for name in KOTLIN_DECLARATION.findall(file.read_text())}
    items = DOKKA_UNDESCRIBED.findall(text)
    _described(part, "Kotlin", (name for name, outer, function in items if (outer or function) not in exempt))


def _described(part: Part, language: str, missing: Iterable[str]) -> None:
    names = ", ".join(sorted(set(missing)))
    part.verdict(f"the public items in {language} have descriptions", names and f"add a doc comment to {names}")
