"""Runs the shell blocks of the Markdown files. Every block runs, unless it is marked `<!-- not run: REASON -->`."""

import functools
import json
import os
import re
import shlex
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import built
import jvm
import pages
import repository
from children import ROOT, CannotRun, output
from report import Part

# The pages that need more setup, and the tests that run all of their blocks. `follow` runs every other page.
OWN_TESTS = {
    "cli/secrets-api/README.md": "cli/secrets-api/tests/readme.rs",
    "docs/guide/audit.md": "tests/tenants/test_audit.py",
    "docs/guide/command.md": "cli/baokit/tests/cli/guide.rs",
    "docs/guide/connect.md": "tests/lib/part_guide.py",
    "docs/guide/django.md": "tests/frameworks/django/test_guide.py",
    "docs/guide/rotate.md": "tests/rotation/test_guide.py",
    "docs/guide/secrets-api.md": "cli/secrets-api/tests/readme.rs",
    "docs/guide/spring-boot.md": "tests/lib/part_spring.py",
    "docs/guide/teams.md": "tests/docs/guide_teams.py",
    **{f"docs/install/{name}.md": "tests/lib/part_install.py" for name in ("javascript", "kotlin", "python")},
    "docs/kubernetes.md": "tests/deployment/kubernetes/page.py",
    "docs/production.md": "tests/lib/part_production.py",
    "examples/deploy/README.md": "tests/lib/part_deploy.py",
}
# A block that contains one of these strings runs in the suite that has its tools, or time to wait. All others run in `guide`.
SUITE_FOR = {"mvn ": "uniffi", "-p rotate-postgres": "postgres", "-p ha-cluster": "production"}
CARGO_RUN = re.compile(r"cargo run (?:-q )?-p (\S+)(?: --(bin|example) (\S+))?(?: --(?= )|(?= *(?:#|$)))", re.MULTILINE)
CARGO_INSTALL = re.compile(r"cargo install --locked --path (\S+)(?= *(?:#|$))", re.MULTILINE)
# Goes between the dev server and a first example, which must work with only the two variables that a user of `bao` has.
TWO_VARIABLES = [
    "sh", "-c",
    'exec env -u OPENBAO_URL -u OPENBAO_TOKEN -u TENANT_ALLOWED_MOUNTS BAO_ADDR="$OPENBAO_URL" BAO_TOKEN="$OPENBAO_TOKEN" "$@"',
    "sh",
]
FIRST_EXAMPLES = "docs/guide/first-secret.md"
DEV_SERVER = re.compile(r"baokit-devserver -- |baokit dev-server ")
# The blocks of a page in this folder build on each other, so they run in one shell on the dev server.
COMMAND_PAGES = "docs/command/"
# Warnings of a likely mistake: the command's own, which have no code, and the clients' about values and references.
MISTAKE = re.compile(
    r"^.*(?:baokit: warning: (?![A-Z_]+: )|ROTATED_TO_\w+: |if it means a secret).*$", re.MULTILINE
)


def follow(part: Part, env: dict[str, str] | None = None, npm: Path | None = None) -> None:
    """Runs this suite's blocks, each in its own shell, and checks their `# prints` comments."""
    with clone(npm) as folder:
        if part.name == "guide":
            # A page may use the command before any other page has installed it.
            (folder / "bin" / "baokit").symlink_to(built.program("baokit"))
        for page in repository.files("*.md"):
            if page in OWN_TESTS:
                test = ROOT / OWN_TESTS[page]
                if Path(page).name not in test.read_text():
                    raise CannotRun(f"{test} doesn't read {page}: update OWN_TESTS in tests/lib/commands.py")
                continue
            if page.startswith(COMMAND_PAGES):
                if part.name == "guide":
                    _follow_on_dev_server(part, page, env)
                continue
            for number, block in enumerate(pages.shell_blocks(ROOT / page), 1):
                if part.name == next((suite for text, suite in SUITE_FOR.items() if text in block), "guide"):
                    script = DEV_SERVER.sub(rf"\g<0>{shlex.join(TWO_VARIABLES)} ", block) if page == FIRST_EXAMPLES else block
                    check(part, f"{page}, shell block {number}", script, folder, env, pages.printed(block))


def _follow_on_dev_server(part: Part, page: str, env: dict[str, str] | None) -> None:
    """Runs a page's blocks in order, in a folder of its own, because they create files."""
    if script := "".join(pages.shell_blocks(ROOT / page)):
        with clone() as folder:
            (folder / "bin" / "baokit").symlink_to(built.program("baokit"))
            check(part, page, script, folder, env, pages.printed(script), prefix=[folder / "bin" / "baokit", "dev-server"])


@contextmanager
def clone(npm: Path | None = None) -> Iterator[Path]:
    """Yields a temporary folder that looks like the checkout, with an empty `target` and the npm package installed."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        for top in {Path(file).parts[0] for file in repository.files()}:
            (folder / top).symlink_to(ROOT / top)
        for own in ("bin", "node_modules", "target"):
            (folder / own).mkdir()
        (folder / "bin" / "python").symlink_to(sys.executable)
        if npm:
            (folder / "node_modules" / "baokit").symlink_to(npm)
        yield folder


def check(
    part: Part, title: str, script: str, folder: Path, env: dict[str, str] | None, expected: list[str],
    prefix: Sequence[str | Path] = (),
) -> None:
    """Runs a script in a `clone`, under the command `prefix`. Every command must succeed, and so must `check_output`."""
    # ha-cluster's nodes outlive the shell, so a failed script must still stop them.
    stop = "\n".join(re.findall(r"^.*ha-cluster -- down.*", script, re.MULTILINE))
    # `set -e` would miss a failure in `export NAME=$(…)` or `eval "$(…)"`.
    fail = 'echo "failed: $BASH_COMMAND" >&2; kill $$'
    guards = f"set -Euo pipefail\ntrap '{fail}' ERR\ntrap {shlex.quote(_substitute(stop))} EXIT\n"
    own = {
        "PATH": f"{folder / 'bin'}:{os.environ['PATH']}:/usr/sbin",
        "XDG_STATE_HOME": str(folder / "target"),
        "NODE_OPTIONS": "--preserve-symlinks-main",
    }
    command = [*prefix, "bash", "-c", f"{guards}{_substitute(script)}trap - EXIT"]
    part.check(title, command, timeout=600, cwd=folder, env=(env or {}) | own, expect=functools.partial(check_output, expected))


def check_output(expected: list[str], text: str) -> str:
    """Returns a failure message, or an empty string if `text` has the expected lines in order, and warns of no mistake."""
    if warnings := [line for line in MISTAKE.findall(text) if line not in expected]:
        return f"an example must cause no warning, but the output has {warnings}"
    lines = iter(text.splitlines())
    return "" if all(line in lines for line in expected) else f"the output lacks {expected}"


def _substitute(script: str) -> str:
    """Makes the only changes to a page's commands: the tests' debug binaries and Maven repository, and no nested test run."""
    script = CARGO_RUN.sub(lambda found: _executable(*found.groups()), script)
    script = CARGO_INSTALL.sub(lambda found: f"ln -sf {_executable(ROOT / found[1] / 'Cargo.toml')} bin/", script)
    script = re.sub(r"\bmvn ", lambda _: f"{shlex.join(jvm.MAVEN)} ", script)
    return re.sub(r"^tests/run(?= |$)", "tests/run --list", script, flags=re.MULTILINE)


@functools.cache
def _executable(package: str | Path, kind: str | None = None, name: str | None = None) -> str:
    """Builds the binary or example that Cargo would select in a package, which is given by its name or its manifest."""
    text = output(["cargo", "metadata", "--no-deps", "--format-version=1", "-q"])
    targets = [
        target["name"]
        for it in json.loads(text[text.index("{") :])["packages"] if str(package) in (it["name"], it["manifest_path"])
        for target in it["targets"] if target["kind"] == [kind or "bin"] and (name or it["default_run"]) in (None, target["name"])
    ]
    if len(targets) != 1:
        raise CannotRun(f"a page runs {name or 'the binary'} of {package}, but Cargo has {len(targets)} of those: fix the page")
    return shlex.quote(str((built.example if kind == "example" else built.program)(targets[0])))
