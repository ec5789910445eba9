"""The suites that need only the Rust workspace: its lints, tests, dependencies and simulation."""

import re
import time

import built
import pages
import repository
import rust_version
import servers
import tools
from children import ROOT
from report import Part, says

BENCH = "--manifest-path=tests/bench/Cargo.toml"
FUZZ = "--manifest-path=tests/fuzz/Cargo.toml"
# These packages need a real server, and have their own suites.
REAL = {"baokit-openbao", "ha-cluster", "chaos", "rotate-postgres", "pool-postgres", "secrets-api", "baokit-cli"}
# Their tests run on virtual time, so a busy machine can't fail them.
SANS_IO = {"baokit-core", "baokit-core-testing", "baokit-service"}
WASM_TARGET = "wasm32-unknown-unknown"
WASM_IMPORTS = "JSON.stringify(WebAssembly.Module.imports(new WebAssembly.Module(fs.readFileSync(process.argv[1]))))"


def format_(part: Part) -> None:
    """formatting of the Rust source"""
    tools.rustup_component("rustfmt", ["cargo", "fmt", "--version"])
    part.check("cargo fmt", ["cargo", "fmt", "--all", "--check"])
    part.check("cargo fmt, tests/bench", ["cargo", "fmt", BENCH, "-p", "baokit-bench", "-p", "baokit-peers", "--check"])
    part.check("cargo fmt, tests/fuzz", ["cargo", "fmt", FUZZ, "--check"])


def lint(part: Part) -> None:
    """compiles and lints the clients for Rust and Python, and the command; checks that CI's Rust is the `rust-version`"""
    required, pinned = repository.version("rust-version"), rust_version.PINNED
    mismatch = f"Cargo.toml requires Rust {required}, but .github/rust-version has {pinned}: give both the same minor version"
    part.verdict("rust-version", "" if pinned.split(".")[:2] == required.split(".")[:2] else mismatch)
    built.lint(part, built.CLIENT_SCOPE)


def build(part: Part) -> None:
    """compiles and lints all packages with their tests"""
    built.lint(part, built.WORKSPACE)


def core(part: Part) -> None:
    """unit and integration tests of core and the service, without sockets"""
    built.test(part, SANS_IO.__contains__, scope=built.CLIENT_SCOPE)


def rust(part: Part) -> None:
    """unit and integration tests of the Rust client, with the shared vectors"""
    report = {"VECTORS_REPORT": str(servers.new_report("rust"))}
    built.test(part, lambda package: package not in REAL | SANS_IO, scope=built.CLIENT_SCOPE, env=report)


def others(part: Part) -> None:
    """unit and integration tests of the other packages"""
    built.test(part, lambda package: package not in {*built.CLIENT, *REAL})


def quickstart(part: Part) -> None:
    """examples/quickstart on the dev server and on a real OpenBao"""
    command = [built.program("quickstart")]
    part.check("quickstart", command, expect=says("quickstart: ok"))
    part.check("the README's example", [built.example("hello")], expect=says("the token is second-value"))
    with servers.real_server() as url:
        env = {"OPENBAO_URL": url, "OPENBAO_TOKEN": "root"}
        part.check("quickstart on a real server", command, expect=says("quickstart: ok"), env=env)


def docs(part: Part) -> None:
    """links and code blocks in the Markdown files; the Rust documentation and its examples"""
    if not part.pattern:
        pages.check(part)
    built.documentation(part)


def ring(part: Part) -> None:
    """compiles the client with ring only, and the bindings with the features that users have"""
    check = ["cargo", "check", "--locked"]
    alone = ["-p", "baokit", "-p", "baokit-features", "--no-default-features", "--features", "baokit/ring,baokit/service"]
    part.check("ring alone", [*check, *alone], env=built.LINTED)
    # The tests enable more features, of the client and of its dependencies, than users have.
    part.check("the default features", [*check, "-p", "baokit"], env=built.LINTED, expect=built.findings)
    part.check("the bindings as users compile them", [*check, "-p", "baokit-uniffi", "-p", "baokit-python"])


def deny(part: Part) -> None:
    """licences, sources and features of the dependencies"""
    executable, checks = tools.python_tools() / "bin" / "cargo-deny", ["licenses", "bans", "sources"]
    check = ["--locked", "check", "--hide-inclusion-graph"]
    part.check("cargo-deny", [executable, *check, *checks])
    # The list of licences is that of the main workspace; the others need fewer.
    for name, manifest in {"tests/bench": BENCH, "tests/fuzz": FUZZ}.items():
        part.check(f"cargo-deny, {name}", [executable, manifest, "--workspace", *check, "-A", "license-not-encountered", *checks])
    tree = repository.dependencies
    core = ["-p", "baokit-core", "--locked", "-e", "normal", "--target", "all"]
    other = ", ".join(sorted(line for line in tree("{p}", *core) - tree("{p}", BENCH, *core) if f"({ROOT}" not in line))
    fix = f"cp Cargo.lock tests/bench/ && cargo metadata {BENCH} >/dev/null"
    part.verdict("the benchmark measures the versions of Cargo.lock", other and f"{other}; {fix}")
    kinds = ["-e", "normal,build,dev"]
    wheel = tree("{p} {f}", "-p", "baokit-python", "--features", "baokit-python/tests", "--locked", "-e", "normal,build")
    subsets = tree("{p} {f}", *built.CLIENT_SCOPE, *kinds) | {line for line in wheel if f"({ROOT}" not in line}
    fewer = ", ".join(sorted(subsets - tree("{p} {f}", *built.WORKSPACE, *kinds)))
    part.verdict("tests/features/Cargo.toml has all features", fewer and f"add what the whole workspace enables in {fewer}")
    # The features that an application gets. In the workspace's build, other packages may add to them.
    client = ["-p", "baokit", "--locked", "-e", "normal"]
    has_provider = any(re.match(r"reqwest .*[ ,]rustls(,|$)", line) for line in tree("{p} {f}", *client))
    part.verdict("the default features give reqwest a crypto provider", not has_provider and "reqwest/rustls is off")
    aws_lc = [line for line in tree("{p}", *client, "--no-default-features", "--features=ring") if "aws-lc" in line]
    part.verdict("ring alone needs no aws-lc", ", ".join(aws_lc))


def advisories(part: Part) -> None:
    """known vulnerabilities of the Rust dependencies; it downloads RustSec's database from GitHub"""
    executable = tools.python_tools() / "bin" / "cargo-deny"
    check = ["--workspace", "--locked", "check", "-A", "advisory-not-detected", "advisories"]
    for name, manifest in {"the workspace": [], "tests/bench": [BENCH], "tests/fuzz": [FUZZ]}.items():
        part.check(f"advisories of {name}", [executable, *manifest, *check])


def wasm_core(part: Part) -> None:
    """core compiles to WebAssembly and imports nothing"""
    tools.rust_target(WASM_TARGET)
    part.check("the probe reads a secret", [built.program("wasm_probe")], expect=lambda text: "20 bytes" not in text and text)
    probe = ["-p", "baokit-core-testing", "--bin", "wasm_probe", "--target", WASM_TARGET]
    part.require("the probe builds for wasm", ["cargo", "build", "--locked", *probe])
    module = tools.target_folder() / WASM_TARGET / "debug" / "wasm_probe.wasm"
    part.check("the module imports nothing", ["node", "--print", WASM_IMPORTS, module], expect=says("[]"))
    part.verdict("core is linked", b"TENANT_ALLOWED_MOUNTS" not in module.read_bytes() and "its strings are not in the module")


WORKLOADS = {"simulation": [], "kept credentials": ["--leases"], "slow links": ["--slow"], "tokens": ["--tokens"]}
SIMULATOR = ["cargo", "run", "--release", "--locked", "-p", "simulation", "--features", "broken-rules", "--"]
# Full optimisation would take longer than it saves.
SIMULATOR_PROFILE = {
    "CARGO_PROFILE_RELEASE_LTO": "off",
    "CARGO_PROFILE_RELEASE_CODEGEN_UNITS": "16",
    "CARGO_PROFILE_RELEASE_OVERFLOW_CHECKS": "true",
}


def simulation_short(part: Part) -> None:
    """a few runs of clients on a simulated cluster that fails, in the debug build"""
    command = [built.program("simulation"), "--seeds", "20"]
    for title, options in WORKLOADS.items():
        part.check(title, [*command, *options], expect=says("20 seeds, 0 violations"))


def simulation_long(part: Part) -> None:
    """50,000 runs of each workload on a simulated cluster, with seeds that change each day"""
    count = 50_000
    first = int(time.strftime("%Y%m%d", time.gmtime())) * 100_000
    command = ["cargo", "run", "--release", "--locked", "-p", "simulation", "--", "--survey"]
    command += [f"--first-seed={first}", f"--seeds={count}"]
    for title, options in WORKLOADS.items():
        part.check(title, [*command, *options], expect=says(f"{count} seeds, 0 violations"), timeout=2 * built.LIMIT)
    overload = [*command[:-1], "--seeds=2000", "--overload"]
    part.check("overload", overload, expect=says("2000 seeds, 0 violations"), timeout=2 * built.LIMIT)
    search = [*command[: command.index("--") + 1], "--exhaustive=2"]
    part.check("every placement of two faults", search, timeout=2 * built.LIMIT)


def simulation(part: Part) -> None:
    """1,000 runs of clients on a simulated cluster that fails, recovery from stalls, and every placement of one fault"""
    command, env = [*SIMULATOR, "--seeds"], SIMULATOR_PROFILE
    part.check("simulation", [*command, "1000"], expect=_campaign_problem, env=env, timeout=2 * built.LIMIT)
    part.check("kept credentials", [*command, "3000", "--leases"], expect=says("3000 seeds, 0 violations"), env=env)
    part.check("slow links", [*command, "1000", "--slow"], expect=says("1000 seeds, 0 violations"), env=env)
    part.check("tokens", [*command, "500", "--tokens"], expect=says("500 seeds, 0 violations"), env=env)
    part.check("overload", [*command, "100", "--overload"], expect=says("100 seeds, 0 violations"), env=env)
    matrix = [*command[:-1], "--stalls"]
    part.check("recovery from stalls", matrix, expect=says("396 cells, 36 uncured, 0 unexpected"), env=env)
    search = [*command[:-1], "--exhaustive=1"]
    part.check("every placement of one fault", search, env=env)


def _campaign_problem(text: str) -> object:
    never = re.findall(r"^never injected: (.+)$", text, re.MULTILINE)
    # The simulator's `profile` disables this fault.
    if never != ["request delivered twice, second response returned"]:
        return f"the faults that were never injected are {never}"
    return says("1000 seeds, 0 violations")(text)


def broken_rules(part: Part) -> None:
    """the simulation and core's own tests notice a client without one of its rules"""
    # Each rule stops at the first seed that notices it.
    variants = [*SIMULATOR, "--seeds", "3000", "--variants", "--first-seed", "1"]
    part.check("every rule that is left out is noticed", variants, env=SIMULATOR_PROFILE, timeout=built.LIMIT)
    command = ["cargo", "test", *built.WORKSPACE, "--features", "baokit-core/broken-rules", "--test", "core", "broken::"]
    part.libtest("core's own tests notice it too", command, env=built.LINTED)


def fuzz(part: Part) -> None:
    """fuzzes each parser of untrusted input for 10 seconds, and runs core's property tests with a seed that changes each day"""
    part.check("tests/fuzz/run", ["tests/fuzz/run", "--seconds", "10"], env=built.LINTED, expect=built.findings)
    seed = {"PROPTEST_RNG_SEED": time.strftime("%Y%m%d", time.gmtime())}
    built.test(part, SANS_IO.__contains__, scope=built.CLIENT_SCOPE, env=seed)


def bench(part: Part) -> None:
    """instructions and allocations, compared with the last release's"""
    part.check("tests/bench/run", ["tests/bench/run"], env=built.LINTED, expect=built.findings, timeout=2 * built.LIMIT)


def peers(part: Part) -> None:
    """lints the peer benchmark's Rust code, and runs two rounds of it, without limits on the times"""
    part.check("clippy", ["cargo", "clippy", BENCH, "--locked", "-p", "baokit-peers", "--", "-D", "warnings"])
    part.check("tests/bench/run --peers --smoke", ["tests/bench/run", "--peers", "--smoke"], timeout=7200)
