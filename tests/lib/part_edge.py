"""The `edge` suites: the Rust client on Cloudflare's workerd and on wasmtime. See tests/edge."""

import gzip
import json
import os
import re
import shutil
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

import built
import part_tenants
import servers
import tools
from children import ROOT, run, server
from ports import free_port
from report import Part

FOLDER = ROOT / "tests" / "edge"
GUIDE = ROOT / "docs" / "guide" / "rust-edge.md"
WORKERS, WASI = "wasm32-unknown-unknown", "wasm32-wasip2"
EXAMPLES = {"rust-worker": WORKERS, "rust-wasi": WASI}
SERVICE = "rust-secrets-api"
# Cloudflare's limit for a Worker on the free plan, after gzip.
MAX_GZIP_BYTES = 3_000_000


def edge_build(part: Part) -> None:
    """compiles the modules that edge needs, while other suites wait for servers"""
    _build(part, WORKERS, "-p", "rust-worker", "-p", SERVICE)


def edge(part: Part) -> None:
    """the Rust client on workerd: the shared flows, misbehaving servers and a real one"""
    with ExitStack() as running:
        folder = Path(running.enter_context(tempfile.TemporaryDirectory()))
        _test(part, {"workers": _start_workerd(part, running, folder)}, folder, "--ignore", FOLDER / "test_failover.py")


def edge_long(part: Part) -> None:
    """like edge, and also on WASI 0.2 and 0.3, and during leader kills"""
    built.program("ha-cluster")
    with ExitStack() as running:
        folder = Path(running.enter_context(tempfile.TemporaryDirectory()))
        runtimes = {"workers": _start_workerd(part, running, folder), "wasip2": _start_wasip2(part, running)}
        component = _build(part, WASI, "--features=baokit-edge/wasip3") / "baokit_edge.wasm"
        serve: list[str | Path] = [tools.wasmtime(), "serve", "-Scli", "-Sp3", "-Oopt-level=0", "--addr=127.0.0.1:0", component]
        _test(part, runtimes | {"wasip3": running.enter_context(_serving(serve))}, folder)


def edge_examples(part: Part) -> None:
    """the Rust examples for Workers and WASI: on the dev server, and their release sizes in a new project"""
    path = f"{tools.wasmtime().parent}:{os.environ['PATH']}"
    for name, target in EXAMPLES.items():
        tools.rust_target(target)
        with _serving([ROOT / "examples" / name / "run"], {"PATH": path, "PORT": str(free_port())}) as url:
            response = servers.request(url)
        part.verdict(f"examples/{name}/run", "read version 1" not in response and response)
    with tempfile.TemporaryDirectory() as folder:
        for name, target in EXAMPLES.items():
            _check_release(part, name, target, Path(folder))
            module = _check_release(part, SERVICE, target, Path(folder))
            with servers.real_server() as openbao:
                _check_service(part, module, openbao)


def _start_workerd(part: Part, running: ExitStack, folder: Path) -> str:
    """Builds the runner and the examples for Workers, and returns the runner's URL."""
    modules = _build(part, WORKERS, "-p", "rust-worker", "-p", SERVICE)
    _write_glue(part, modules / "baokit_edge.wasm", folder)
    _write_glue(part, modules / "rust_secrets_api.wasm", folder / SERVICE)
    (folder / "node_modules").symlink_to(tools.npm_packages("workerd", ROOT / "wasm"))
    start = shutil.copy(ROOT / "examples" / "edge" / "start.js", folder / "start.mjs")
    workerd = ["node", start, shutil.copy(FOLDER / "limits.js", folder)]
    return running.enter_context(_serving(workerd, {"PORT": "0"}))


def _start_wasip2(part: Part, running: ExitStack) -> str:
    """Builds the runner and the examples for WASI 0.2, and returns the runner's URL."""
    component = _build(part, WASI, "-p", "rust-wasi", "-p", SERVICE) / "baokit_edge.wasm"
    return running.enter_context(_serving([sys.executable, FOLDER / "wasi_server.py", component], _python_path()))


def _build(part: Part, target: str, *arguments: str) -> Path:
    """Compiles and lints the runner, and returns the folder of the modules."""
    tools.rust_target(target)
    tools.rustup_component("clippy", ["clippy-driver", "--version"])
    command = ["cargo", "build", "--locked", "--target", target, "-p", "baokit-edge", *arguments]
    # In the workspace's folder, this build would hold the lock that other suites need.
    folder = Path(tools.target_folder(), "edge")
    # These targets must build without a C compiler.
    env = built.LINTED | {"TARGET_CC": "false", "CARGO_TARGET_DIR": str(folder)}
    part.require(" ".join(command), command, timeout=2 * built.LIMIT, env=env, expect=built.findings)
    return folder / target / "debug"


def _write_glue(part: Part, module: Path, folder: Path) -> None:
    part.require("worker-glue", [built.program("worker-glue"), module, folder])


@contextmanager
def _serving(command: Sequence[str | Path], env: dict[str, str] | None = None) -> Iterator[str]:
    """Runs a server that first compiles its code, and yields the URL that it prints."""
    with server(command, env=env) as (child, log):
        yield servers.wait_for(r" on (http://127\.0\.0\.1:\d+)/?\n", child, log, limit=built.LIMIT)[1]


def _python_path() -> dict[str, str]:
    packages = tools.python_packages(FOLDER / "requirements.txt")
    return {"PYTHONPATH": f"{packages}:{ROOT / 'tests' / 'lib'}:{ROOT / 'tests' / 'bench'}"}


def _test(part: Part, runtimes: dict[str, str], folder: Path, *arguments: str | Path) -> None:
    example = ["node", str(folder / "start.mjs"), str(folder / SERVICE / "worker.js")]
    common = {"EDGE_RUNTIMES": json.dumps(runtimes), "EDGE_EXAMPLE": json.dumps(example)}
    with servers.real_server() as openbao:
        env = common | {
            "EDGE_OPENBAO": openbao,
            "EDGE_FLOW_SERVER": str(built.program("flow-server")),
            "EDGE_SECRETS_API": str(built.program("secrets-api")),
        }
        command = [sys.executable, "-B", "-m", "pytest", "-q", "-rfEP", "-p", "no:cacheprovider", FOLDER, *arguments]
        part.pytest("tests/edge", command, timeout=built.LIMIT, env=env | _python_path())
    decisions = part_tenants.FOLDER / "test_edge.py"
    part_tenants.run(part, "the table of decisions", [decisions], common)


def _check_release(part: Part, name: str, target: str, folder: Path) -> Path:
    """Builds an example from the guide's manifest, with the last commit as a Git dependency, and checks its size.

    Returns the file that its runtime loads.
    """
    project = folder / f"{name}-{target}"
    project.mkdir()
    manifests = re.findall(r"```toml\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    manifest = next(text for text in manifests if f'name = "{name}"' in text)
    (project / "Cargo.toml").write_text(re.sub(r'git = "[^"]*"', f'git = "{ROOT.as_uri()}"', manifest))
    shutil.copytree(ROOT / "examples" / name / "src", project / "src")
    if target == WORKERS:
        # worker-glue works with only one version of wasm-bindgen.
        shutil.copy(ROOT / "Cargo.lock", project)
    command = ["cargo", "build", "--release", "--target", target, f"--target-dir={folder}"]
    part.require(f"{name} in a new project", command, cwd=project, timeout=built.LIMIT, env={"TARGET_CC": "false"})

    files = [folder / target / "release" / f"{name.replace('-', '_')}.wasm"]
    if target == WORKERS:
        _write_glue(part, files[0], project / "glue")
        files = sorted((project / "glue").glob("*.*"))
    content = b"".join(file.read_bytes() for file in files)
    compressed = len(gzip.compress(content))
    print(f"{name} for {target}: {len(content):,} bytes, and {compressed:,} with gzip")
    part.verdict(f"the size of {name}", compressed > MAX_GZIP_BYTES and f"{compressed:,} bytes with gzip")
    return project / "glue" / "worker.js" if target == WORKERS else files[0]


def _check_service(part: Part, module: Path, openbao: str) -> None:
    """Rotates and reads a secret through the release build of the Secrets API."""
    env = {"OPENBAO_URL": openbao, "OPENBAO_TOKEN": "root", "TENANT_ALLOWED_MOUNTS": "secret"}
    env["SECRETS_API_REQUIRE_AUTH"] = "false"
    command: list[str | Path] = ["node", ROOT / "examples" / "edge" / "start.js", module]
    if module.suffix == ".wasm":
        command = [tools.wasmtime(), "serve", "-Scli", "--addr=127.0.0.1:0", *(f"--env={name}" for name in env), module]
    uri = "openbao+kv2://secret/app#token"
    with _serving(command, env | {"PORT": "0"}) as url:
        curl = ["curl", "-sS", "--noproxy", "*", "--max-time", "60"]
        rotate = [*curl, f"{url}/api/secrets/rotate", "--json", json.dumps({"uri": uri, "value": "rotated"})]
        read = [*curl, "-G", f"{url}/api/secrets/value", "--data-urlencode", f"uri={uri}"]
        foreign = [*read, "-H", "Host: public.example"]
        for request, expected in [(rotate, '"new_version":1'), (read, '"value":"rotated"'), (foreign, "HOST_NOT_LOCAL")]:
            _, response = run(request, timeout=90)
            part.verdict(f"{module.name} responds with {expected}", expected not in response and (response or "no response"))
