"""The suite `guide`: runs the commands of the Markdown files, and the manual's examples, as they are printed."""

import base64
import json
import os
import shlex
import sys
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import built
import commands
import jvm
import pages
import part_flow
import part_wasm
import servers
import tools
from children import ROOT
from report import Part

GUIDE = ROOT / "docs" / "guide"
CONNECT = GUIDE / "connect.md"
# The pages outside the guide whose Python and JavaScript blocks run like the guide's.
REFERENCE = [f"docs/{name}.md" for name in ("failures", "proxies", "reads", "writes")]
# The same, but not yet in the last release. Move them to `REFERENCE` when part_released.py's `COMMIT` changes.
NEW_REFERENCE = ["docs/logins.md", "docs/rotation.md"]
RUST = ROOT / "examples" / "quickstart" / "examples"
JAVA = ROOT / "examples" / "java" / "src" / "main" / "java"
# The quoted Rust examples that run on the dev server, and their Java classes.
COMPILED = {"database": "Database"}
TASKS = ROOT / "examples" / "tasks"
# The examples that the task guides quote in all four languages. The dev server lacks the engines of the second list.
KV_TASKS = ["read_write", "list_secrets", "roll_back", "delete_secret", "watch_secret", "rotate", "rotate_with"]
ENGINE_TASKS = ["encrypt_field", "issue_certificate"]
BAO_ON_PATH = f"PATH={shlex.quote(str(servers.BAO.parent))}:$PATH"
SERVICE_ACCOUNT = "system:serviceaccount:default:my-app"


def guide(part: Part) -> None:
    """the commands in the Markdown files; the examples in docs/guide, on the dev server and on a real cluster"""
    npm, devserver, env = part_wasm.package(part), built.program("baokit-devserver"), part_flow.with_hvac_and_fastapi()
    commands.follow(part, env, npm)
    with commands.clone(npm) as folder:
        demo, printed, *_ = (code for mark, _, _, code in pages.BLOCK.findall((ROOT / "README.md").read_text()) if not mark)
        commands.check(part, "the output of the README's demo", demo, folder, env, printed.splitlines())
        for page in [*example_pages(), *(ROOT / name for name in NEW_REFERENCE)]:
            if page != CONNECT:
                _examples(part, page, [devserver], folder, env)
        for package in ("python", "wasm"):
            # The first uses an in-memory server, and the second the reader's own.
            _examples(part, ROOT / package / "README.md", [devserver, *commands.TWO_VARIABLES], folder, env, count=2)
        rust = built.programs("connect", "typed_config", *COMPILED, *KV_TASKS, *ENGINE_TASKS, kind="--example") / "examples"
        for name in ("typed_config", *COMPILED):
            _compiled(part, RUST / f"{name}.rs", [devserver, rust / name])
        _tasks(part, devserver, rust, folder, env)
        python, js = (code for _, _, language, code in pages.BLOCK.findall(CONNECT.read_text()) if language in ("python", "js"))
        checks = {python: save(folder, "python", python), js: save(folder, "js", js)}
        _connect(part, folder, env, checks | {(RUST / "connect.rs").read_text(): [str(rust / "connect")]})


def java(part: Part) -> None:
    """Runs the guide's Java classes, for the suite that has the jar. Connect gets connect.md's AppRole on a real server."""
    command = jvm.application(part, ROOT / "examples" / "java", "example-java")
    devserver = built.program("baokit-devserver")
    for name in COMPILED.values():
        _compiled(part, JAVA / f"{name}.java", [devserver, *command, name])
    with tempfile.TemporaryDirectory() as folder, server_with_engines(part, Path(folder)) as root:
        for name in KV_TASKS + ENGINE_TASKS:
            java_class = name.title().replace("_", "")
            server = [devserver] if name in KV_TASKS else []
            _compiled(part, JAVA / f"{java_class}.java", [*server, *command, java_class], None if server else root, Path(folder))
        _compiled(part, JAVA / "Connect.java", [*approle_login(), *command, "Connect"], root)


def example_pages(tree: Path = ROOT) -> list[Path]:
    """Returns the pages of a checkout's manual whose Python and JavaScript blocks are whole programs."""
    return [*sorted(tree.glob("docs/guide/*.md")), *sorted(tree.glob("docs/limits/*.md")), *(tree / name for name in REFERENCE)]


def approle_login(tree: Path = ROOT) -> list[str]:
    """Returns a prefix that sets up connect.md's AppRole on a real server, and runs a command with its variables."""
    *_, policy, approle, _, _ = pages.shell_blocks(tree / CONNECT.relative_to(ROOT))
    script = f'{BAO_ON_PATH}\nbao auth enable approle\n{policy}{approle}TENANT_ALLOWED_MOUNTS=secret exec "$@"'
    return ["bash", "-ec", script, "bash"]


def _tasks(part: Part, devserver: Path, rust: Path, folder: Path, env: dict[str, str]) -> None:
    """Runs the task guides' Python, JavaScript and Rust in a clone, and checks the policies, AppRoles and teams."""
    # Node finds the clone's npm package only if it doesn't follow the link to the checkout.
    tasks = folder / TASKS.relative_to(ROOT)
    with server_with_engines(part, folder) as root:
        for name in KV_TASKS + ENGINE_TASKS:
            programs: dict[Path, list[str | Path]] = {
                TASKS / f"{name}.py": [sys.executable, tasks / f"{name}.py"],
                TASKS / f"{name}.mjs": ["node", "--preserve-symlinks-main", tasks / f"{name}.mjs"],
                RUST / f"{name}.rs": [rust / name],
            }
            for source, command in programs.items():
                if name in KV_TASKS:
                    _compiled(part, source, [devserver, *command], env, folder)
                else:
                    _compiled(part, source, command, env | root, folder)
        policies: list[str | Path] = [sys.executable, ROOT / "tests" / "docs" / "guide_policies.py"]
        part.check("the table of docs/guide/policies.md", policies, timeout=120, env=env | root)
        approles: list[str | Path] = [sys.executable, ROOT / "tests" / "docs" / "guide_approles.py"]
        path = {"PATH": f"{servers.BAO.parent}{os.pathsep}{os.environ['PATH']}"}
        part.check("the manual's AppRoles", approles, timeout=120, env=root | path)
    teams: list[str | Path] = [sys.executable, ROOT / "tests" / "docs" / "guide_teams.py"]
    with_baokit = f"{built.program('baokit').parent}{os.pathsep}{path['PATH']}"
    part.check("docs/guide/teams.md", teams, timeout=120, env={"PATH": with_baokit})


@contextmanager
def server_with_engines(part: Part, folder: Path, tree: Path = ROOT) -> Iterator[dict[str, str]]:
    """Starts a real server, sets up transit and PKI with the guide's commands, and yields the root's variables."""
    with servers.real_server() as url:
        root = {"BAO_ADDR": url, "BAO_TOKEN": "root"}
        for script in sorted(tree.glob("examples/tasks/*.sh")):
            command = ["bash", "-ec", f"{BAO_ON_PATH}\n{script.read_text()}"]
            part.check(str(script.relative_to(tree)), command, timeout=60, env=root, cwd=folder)
        yield root


def _compiled(
    part: Part, source: Path, command: list[str | Path], env: dict[str, str] | None = None, folder: Path = ROOT
) -> None:
    """Runs a quoted file, and checks the output that its comments promise."""
    expected = pages.printed(source.read_text())
    expect = partial(commands.check_output, expected) if expected else lambda _: "the file has no `prints` comment"
    part.check(str(source.relative_to(ROOT)), command, timeout=60, env=env, cwd=folder, expect=expect)


def _examples(
    part: Part, page: Path, server: list[str | Path], folder: Path, env: dict[str, str], count: int | None = None
) -> None:
    """Runs a page's Python and JavaScript on the dev server, or its first `count` blocks. Quoted files have their own tests."""
    for number, (mark, _, language, code) in enumerate(pages.BLOCK.findall(page.read_text())[:count], 1):
        if language in ("python", "js") and mark != "lines of":
            title, command = f"{page.relative_to(ROOT)}, block {number}", save(folder, language, code)
            if language == "python":
                # Running it would miss those in functions that it never calls.
                ruff = [tools.python_tools() / "bin" / "ruff", "check", "--isolated", "--no-cache", "--select=F821"]
                part.check(f"{title} has no undefined names", [*ruff, command[-1]])
            if not mark:
                expect = partial(commands.check_output, pages.printed(code))
                part.check(title, [*server, *command], timeout=60, env=env, cwd=folder, expect=expect)


def save(folder: Path, language: str, code: str) -> list[str]:
    """Writes an example to a file, and returns the command that runs it."""
    file = folder / ("block.py" if language == "python" else "block.mjs")
    file.write_text(code)
    if language == "js":
        return ["node", str(file)]
    pytest = ["-m", "pytest", "-q", "-p", "baokit._pytest"] if "def test_" in code else []
    return [sys.executable, *pytest, str(file)]


def _connect(part: Part, folder: Path, env: dict[str, str], checks: dict[str, list[str]]) -> None:
    """Follows connect.md on a TLS cluster. `checks` maps source code to its command, which runs once for each login method."""
    *setup, approle, kubernetes, stop = pages.shell_blocks(CONNECT)
    run_check = "".join(shlex.join(command) + "\n" for command in checks.values())
    (folder / "jwt").write_text(_service_account_token())
    with _kubernetes_api() as url:
        # Set up what the Kubernetes administrator and the kubelet would provide.
        pod = f"""
            unset OPENBAO_ROLE_ID OPENBAO_SECRET_ID
            export OPENBAO_TOKEN_FILE={folder}/jwt
            bao auth enable kubernetes > /dev/null
            bao write auth/kubernetes/config kubernetes_host={url} kubernetes_ca_cert=@$BAO_CACERT > /dev/null
        """
        script = "".join([*setup, approle, run_check, pod, kubernetes, run_check, stop])
        commands.check(part, CONNECT.name, script, folder, env, pages.printed("".join(checks)) * 2)


def _service_account_token() -> str:
    """Returns an unsigned JWT. OpenBao leaves its validation to the Kubernetes API."""
    account = {"namespace": "default", "serviceaccount": {"name": "my-app", "uid": "1"}}
    segments = ({"alg": "RS256"}, {"sub": SERVICE_ACCOUNT, "kubernetes.io": account}, "signature")
    return ".".join(base64.urlsafe_b64encode(json.dumps(segment).encode()).decode().rstrip("=") for segment in segments)


class _TokenReview(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        status = {"authenticated": True, "user": {"username": SERVICE_ACCOUNT, "uid": "1"}}
        self.send_response(201)
        self.end_headers()
        self.wfile.write(json.dumps({"status": status}).encode())


@contextmanager
def _kubernetes_api() -> Iterator[str]:
    """Serves a stub of the TokenReview endpoint that accepts every token, and yields its URL."""
    with HTTPServer(("127.0.0.1", 0), _TokenReview) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
