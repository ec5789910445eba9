"""The table of suites. It yields the runner's help and schedule, the workflows' jobs, tests/README.md and `tests/run changed`."""

import sys
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

# Some suites and their cases are beside what they build or test.
sys.path.extend(str(Path(__file__).resolve().parents[2] / name / "builder") for name in ("release", "site"))
sys.path.extend(str(Path(__file__).resolve().parents[1] / "deployment" / name) for name in ("alerts", "proxies"))

import generate
import needs
import part_alerts
import part_android
import part_api
import part_apps
import part_cli
import part_clusters
import part_coverage
import part_deploy
import part_django
import part_edge
import part_flow
import part_guide
import part_install
import part_kubernetes
import part_leaks
import part_lint
import part_macos
import part_mobile
import part_overload
import part_parity
import part_pools
import part_processors
import part_production
import part_python
import part_rehearsal
import part_release
import part_released
import part_rotation
import part_rust
import part_service
import part_site
import part_sizes
import part_slow
import part_spring
import part_swift
import part_system
import part_systemd
import part_tenants
import part_uniffi
import part_vault
import part_vectors
import part_wasm
import part_windows
from lanes import BACKGROUND, BUSY, FILLER, FIRST, IDLE, LAST, LIGHT, SERIAL
from report import Part


class Suite(NamedTuple):
    body: Callable[[Part], None]
    """Its docstring is the suite's description."""
    job: str
    """The workflow job that runs it. Every suite builds what it needs, so sharing a job only saves builds."""
    needs: str
    """Keys of `needs.INSTALL`, separated by spaces."""
    paths: str
    """The files, folders and `*.extension` patterns that it tests, separated by spaces."""
    lane: str = SERIAL

    @property
    def description(self) -> str:
        return (self.body.__doc__ or "").partition("\n")[0]


# The sources of each package and test server. Each ends with a space, so that they can be concatenated.
CORE = "core cli/devserver "
RUST = CORE + "bindings/native bindings/os tests/openbao "
CLI = RUST + "cli/baokit "
API = RUST + "cli/secrets-api "
CLUSTER = API + "cli/ha-cluster examples/deploy "
PYTHON = CLI + "bindings/codegen python examples/quickstart.py tests/vectors "
JS = API + "bindings/codegen wasm examples/edge examples/quickstart.mjs tests/vectors "
FFI = RUST + "bindings/codegen bindings/uniffi tests/vectors "
EVERY_LANGUAGE = PYTHON + JS + FFI
POOLS = CLUSTER + "bindings/postgres tests/pools "
SPRING = FFI + "bindings/spring-boot examples/spring-boot tests/frameworks/spring tests/pools docs/guide/spring-boot.md "
DJANGO = PYTHON + "examples/django tests/frameworks/django tests/pools docs/guide/django.md "
ROTATION = PYTHON + "examples/oauth-refresh examples/rotate-scheduled tests/rotation tests/pools docs/guide/rotate.md "
EDGE = API + "tests/edge tests/vectors wasm/build examples/edge examples/rust-wasi examples/rust-worker "
WORKSPACE = "*.rs *.toml "
PUBLISHING = "bindings/postgres bindings/spring-boot release examples "
REGISTRIES = "Linux x86-64 Maven Node curl gh gpg"

# Suites that run one after the other run in this order.
USUAL = {
    "format": Suite(part_rust.format_, "rust", "", WORKSPACE, FIRST),
    "lint": Suite(part_rust.lint, "rust", "", WORKSPACE, FIRST),
    "lint-python": Suite(part_lint.python, "rust", "", "*.py *.pyi tests/lint", IDLE),
    "core": Suite(part_rust.core, "rust", "", EVERY_LANGUAGE + "docs", BUSY),
    "rust": Suite(part_rust.rust, "rust", "", EVERY_LANGUAGE + "docs tests/docs tests/telemetry examples/quickstart", LIGHT),
    "quickstart": Suite(part_rust.quickstart, "rust", "OpenBao", RUST + "examples/quickstart", IDLE),
    "flow": Suite(part_flow.flow, "rust", "OpenBao", PYTHON, IDLE),
    "cli": Suite(
        part_cli.cli, "rust", "Linux OpenBao jq", CLI + "examples/cli examples/deploy/policy.hcl tests/vectors docs", IDLE
    ),
    "simulation-short": Suite(part_rust.simulation_short, "rust", "", CORE + "tests/simulation", IDLE),
}
MORE = {
    "swift-toolchain": Suite(part_swift.swift_toolchain, "swift", "", FFI, IDLE),
    "chaos": Suite(part_clusters.chaos, "clusters", "OpenBao HAProxy Go", CLUSTER, IDLE),
    "overload-short": Suite(part_overload.overload_short, "clusters", "Linux OpenBao", PYTHON + "tests/overload", IDLE),
    "ha-cluster": Suite(part_clusters.ha_cluster, "clusters", "OpenBao HAProxy openssl", CLUSTER + "examples/quickstart", IDLE),
    "openbao": Suite(part_clusters.openbao, "clusters", "OpenBao OpenBao-2.6.1 HAProxy", RUST + "tests/vectors docs", IDLE),
    "identity": Suite(part_api.identity, "services", "Node curl", API + "tests/service/identity", IDLE),
    "postgres": Suite(part_pools.postgres, "services", "OpenBao PostgreSQL", POOLS + "examples/rotate-postgres docs", IDLE),
    "cli-tools": Suite(part_cli.cli_tools, "services", "Linux OpenBao HAProxy Node openssl systemd", CLI, IDLE),
    "production": Suite(
        part_production.production, "clusters", "OpenBao HAProxy curl jq openssl",
        CLUSTER + EVERY_LANGUAGE + "docs/production.md examples/quickstart tests/deployment/production", LIGHT,
    ),
    "cli-psql": Suite(part_cli.psql, "services", "OpenBao HAProxy PostgreSQL", CLI + POOLS, LIGHT),
    "service": Suite(
        part_service.service, "services", "Linux x86-64 OpenBao Node curl",
        API + PYTHON + "docs examples/crudservice examples/deploy tests/service/pdp tests/deployment/proxies", LIGHT,
    ),
    "deploy": Suite(
        part_deploy.deploy, "services", "Linux OpenBao openssl systemd",
        API + "examples/deploy tests/deployment/alerts tests/deployment/proxies docs", LIGHT,
    ),
    "vault": Suite(part_vault.vault, "services", "Linux OpenBao conda slapd", CLI + "tests/vault tests/vectors", LIGHT),
    "lint-others": Suite(part_lint.others, "checks", "Maven Node Go", "*.js *.mjs *.ts *.kt *.java *.go tests/lint", BUSY),
    "build": Suite(part_rust.build, "rust", "", WORKSPACE, BUSY),
    "docs": Suite(part_rust.docs, "rust", "", "*", BUSY),
    "openapi": Suite(part_api.openapi, "python", "", API + "tests/service/openapi", BUSY),
    "logins": Suite(part_cli.logins, "python", "", CLI + "tests/logins", BUSY),
    "uniffi": Suite(part_uniffi.uniffi, "jvm", "OpenBao Maven", FFI + "examples/java examples/kotlin tests/telemetry docs", BUSY),
    "python": Suite(part_python.python, "python", "OpenBao", PYTHON + "examples/crudservice tests/telemetry docs", BUSY),
    "swift": Suite(part_swift.swift_package, "swift", "Linux OpenBao openssl", FFI + "*.swift", BUSY),
    "wasm": Suite(part_wasm.wasm, "javascript", "OpenBao Node", JS + "tests/telemetry docs/javascript.md", BUSY),
    # It mostly waits, but for the npm package. The idle lane takes it over when it runs out of suites.
    "guide": Suite(
        part_guide.guide, "javascript", "OpenBao HAProxy Node jq openssl",
        CLUSTER + PYTHON + JS + "*.md examples tests/docs", BUSY,
    ),
    "npm-build": Suite(part_wasm.npm_build, "javascript", "Node", JS, BACKGROUND),
    "edge-build": Suite(part_edge.edge_build, "javascript", "", EDGE, BACKGROUND),
    "simulation": Suite(part_rust.simulation, "optimised", "", CORE + "tests/simulation", BACKGROUND),
    "generated": Suite(generate.check, "python", "", EVERY_LANGUAGE + "*.md tests/bench tests/docs tests/generate", LAST),
    "pools": Suite(part_pools.pools, "all-languages", "OpenBao HAProxy PostgreSQL Maven Node", POOLS + EVERY_LANGUAGE, LAST),
    # No job of the matrix runs it, because it compares their reports.
    "vectors": Suite(part_vectors.vectors, "", "", CORE + "tests/vectors", LAST),
    "parity": Suite(part_parity.parity, "javascript", "OpenBao Node", PYTHON + JS + "tests/parity", LAST),
    "tenants": Suite(
        part_tenants.tenants, "javascript", "OpenBao Node jq", PYTHON + JS + "tests/tenants docs/guide/audit.md", LAST
    ),
    "slow-links": Suite(part_slow.slow_links, "javascript", "OpenBao Node", PYTHON + JS + "tests/parity tests/slow", LAST),
    "edge": Suite(part_edge.edge, "javascript", "OpenBao Node", EDGE, LAST),
    "released": Suite(part_released.released, "all-languages", "OpenBao Maven Node", EVERY_LANGUAGE + "*.md examples", FILLER),
    "spring": Suite(part_spring.spring, "jvm", "OpenBao PostgreSQL Maven", SPRING, FILLER),
    "django": Suite(part_django.django, "python", "OpenBao PostgreSQL", DJANGO, FILLER),
    "rotation": Suite(part_rotation.rotation, "python", "Linux OpenBao PostgreSQL jq", ROTATION, FILLER),
    "others": Suite(
        part_rust.others, "rust", "", WORKSPACE + "examples tests/facts tests/inputs tests/fuzz tests/vectors", FILLER
    ),
    "deny": Suite(part_rust.deny, "checks", "", "*.toml *.lock deny.toml", FILLER),
    "mobile": Suite(part_mobile.mobile, "checks", "", "*.toml", FILLER),
    "packages": Suite(part_release.packages, "checks", "", CLI + "bindings release *.xml", FILLER),
    "workflows": Suite(part_lint.workflows, "checks", "conda", ".github release", FILLER),
}
NIGHTLY = {
    "wasm-core": Suite(part_rust.wasm_core, "compile", "Node", CORE),
    "ring": Suite(part_rust.ring, "compile", "", PYTHON + FFI),
    "broken-rules": Suite(part_rust.broken_rules, "compile", "", CORE + "tests/simulation"),
    "fuzz": Suite(part_rust.fuzz, "compile", "", CORE + "tests/fuzz tests/inputs"),
    "coverage": Suite(part_coverage.coverage, "coverage", "", CORE + "tests/simulation"),
    "keycloak": Suite(part_api.keycloak, "servers", "OpenBao HAProxy Maven curl", API + "tests/service/identity"),
    "hydra": Suite(part_api.hydra, "servers", "Go curl", API + "tests/service/identity"),
    "opa": Suite(part_service.opa, "servers", "OpenBao Go curl", API + "tests/service/pdp"),
    "proxies": Suite(part_deploy.proxies, "servers", "OpenBao HAProxy Go openssl", CLUSTER + "tests/deployment/proxies"),
    "alerts": Suite(part_alerts.alerts, "system", "Linux x86-64 OpenBao conda", API + "examples/deploy tests/deployment/alerts"),
    "system": Suite(
        part_system.system, "system", "Linux OpenBao HAProxy Node conda",
        CLUSTER + PYTHON + JS + "examples/crudservice examples/system tests/service/identity",
    ),
    "systemd": Suite(
        part_systemd.systemd, "system", "Linux x86-64 OpenBao OpenBao-2.6.1",
        CLUSTER + CLI + "docs/command/systemd.md docs/guide/login.md docs/production.md tests/deployment/systemd",
    ),
    "kubernetes": Suite(
        part_kubernetes.kubernetes, "kubernetes", "Linux x86-64 OpenBao conda bubblewrap curl jq openssl",
        API + PYTHON + "docs/kubernetes.md examples/crudservice examples/deploy tests/deployment/kubernetes",
    ),
    "vault-aws": Suite(part_vault.vault_aws, "servers", "Linux conda", CLI + "tests/vault tests/logins"),
    "vault-failover": Suite(part_vault.vault_failover, "servers", "Linux conda", PYTHON + "tests/vault"),
    "browser": Suite(
        part_vault.browser, "servers", "OpenBao Node conda chromium", CLI + "tests/logins/browser tests/service/identity"
    ),
    "simulation-long": Suite(part_rust.simulation_long, "simulation", "", CORE + "tests/simulation"),
    "chaos-long": Suite(part_clusters.chaos_long, "chaos", "OpenBao HAProxy Go", CLUSTER),
    "changes": Suite(part_clusters.changes, "javascript", "OpenBao HAProxy Node", CLUSTER + PYTHON + JS),
    "chaos-python": Suite(part_clusters.chaos_python, "chaos", "OpenBao HAProxy", CLUSTER + PYTHON),
    "rotation-long": Suite(part_rotation.rotation_long, "rotation", "OpenBao HAProxy PostgreSQL", ROTATION + CLUSTER),
    "oauth": Suite(part_rotation.oauth, "rotation", "OpenBao HAProxy", ROTATION + CLUSTER),
    "rotation-histories": Suite(part_rotation.rotation_histories, "rotation", "", CORE),
    "facts": Suite(part_clusters.facts, "chaos", "Linux OpenBao OpenBao-2.6.1 HAProxy", PYTHON + "tests/facts tests/overload"),
    "overload": Suite(part_overload.overload, "overload", part_overload.NEEDS, API + PYTHON + "tests/overload tests/pools"),
    "leaks": Suite(part_leaks.leaks, "leaks", "Linux Maven Node", EVERY_LANGUAGE + "tests/leaks"),
    "runtimes": Suite(part_wasm.all_runtimes, "javascript", "OpenBao Node conda", JS),
    "edge-long": Suite(part_edge.edge_long, "edge", "Linux OpenBao HAProxy Node", EDGE + CLUSTER),
    "edge-examples": Suite(part_edge.edge_examples, "edge", "Node curl", EDGE + "docs/guide/rust-edge.md"),
    "install": Suite(part_install.install, "install", "Maven Node", EVERY_LANGUAGE + "docs/install"),
    "rehearsal": Suite(part_rehearsal.rehearsal, "rehearsal", REGISTRIES, EVERY_LANGUAGE + PUBLISHING),
    "manual": Suite(part_site.manual, "site", "Node chromium", "*.md docs python site"),
    "site": Suite(part_site.site, "site", "Maven Node", EVERY_LANGUAGE + "*.md site"),
    "pools-long": Suite(part_pools.pools_long, "pools", "OpenBao HAProxy PostgreSQL Maven Node", POOLS + EVERY_LANGUAGE),
    "mariadb": Suite(part_pools.mariadb, "pools", "Linux OpenBao MariaDB Maven", POOLS + PYTHON + FFI),
    "django-pool": Suite(part_django.django_pool, "pools", "OpenBao PostgreSQL", DJANGO),
    "cli-wheel": Suite(part_cli.wheel, "pools", "OpenBao HAProxy PostgreSQL", PYTHON + POOLS),
    "jvms": Suite(part_uniffi.jvms, "jvm", "Maven conda", FFI),
    "spring-more": Suite(part_spring.spring_more, "jvm", "OpenBao PostgreSQL Maven", SPRING),
    "kotlin-1.9": Suite(part_uniffi.oldest_kotlin, "jvm", "OpenBao Maven", FFI),
    "parity-mobile": Suite(part_parity.parity_mobile, "apps", "Linux OpenBao Maven Node", FFI + API + "tests/parity"),
    "slow-links-mobile": Suite(part_slow.slow_links_mobile, "apps", "Linux OpenBao Maven", FFI + "tests/parity"),
    "apps": Suite(
        part_apps.apps, "apps", "Linux Maven Node",
        FFI + API + "examples/app-backend examples/desktop examples/swift-cli tests/platforms/apps",
    ),
    "failover": Suite(part_apps.failover, "apps", "Linux OpenBao HAProxy Maven", FFI + CLUSTER + "tests/platforms/failover"),
    "robolectric": Suite(part_android.robolectric, "android", "Linux x86-64 Maven conda", FFI),
    "android": Suite(part_android.android, "android", "Linux x86-64 Maven conda", FFI),
    "targets": Suite(part_mobile.targets, "android", "", FFI),
    "windows": Suite(
        part_windows.windows, "windows", "Linux x86-64 OpenBao Maven conda", PYTHON + FFI + "tests/platforms/windows"
    ),
    "macos": Suite(part_macos.macos, "compile", "", WORKSPACE),
    "arm64": Suite(part_processors.arm64, "processors", "Linux x86-64 Maven", FFI),
    "armv7": Suite(part_processors.armv7, "processors", "Linux x86-64 Maven", FFI + "tests/platforms/processors"),
    "aarch64": Suite(part_processors.aarch64, "processors", "Linux x86-64 OpenBao Maven conda", PYTHON + FFI),
    "musl": Suite(part_processors.musl, "processors", "Linux x86-64 Maven conda", FFI + "tests/platforms/processors"),
    "sizes-limit": Suite(part_sizes.sizes_limit, "apps", "Linux Maven Node", EVERY_LANGUAGE),
    "bench": Suite(part_rust.bench, "benchmarks", "", CORE + "tests/bench"),
    "peers": Suite(part_rust.peers, "benchmarks", "OpenBao HAProxy Maven Node conda", EVERY_LANGUAGE + "tests/bench"),
    "cli-large": Suite(part_cli.cli_large, "benchmarks", "Linux OpenBao", CLI + "examples/deploy/policy.hcl"),
    "cli-times": Suite(part_cli.times, "benchmarks", "OpenBao", CLI + "tests/bench"),
}
# release.yml names these itself.
RELEASE = {
    "crates": Suite(part_release.crates, "", "", ""),
    "npm": Suite(part_release.npm, "", "Node", ""),
    "jar": Suite(part_release.jar, "", "Linux x86-64 Maven", ""),
    "wheels": Suite(part_release.wheels, "", "Linux x86-64", ""),
    "binaries": Suite(part_release.binaries, "", "Linux", ""),
    "aar": Suite(part_android.aar, "", "NDK Maven", ""),
    "emulator": Suite(part_android.emulator, "", "emulator conda", ""),
    "xcframework": Suite(part_release.xcframework, "", "Xcode", ""),
    "sums": Suite(part_release.sums, "", "", ""),
    "registries": Suite(part_rehearsal.registries, "", REGISTRIES, ""),
}
# nightly.yml names this one itself. It is in no group, because its result changes without a commit.
ADVISORIES = {"advisories": Suite(part_rust.advisories, "", "", "")}
SUITES = USUAL | MORE | NIGHTLY | RELEASE | ADVISORIES
# The suites that `-k` works with. Their tests are independent, and run in libtest, pytest, Node, Surefire or XCTest.
FILTERABLE = {
    "core", "rust", "flow", "cli", "chaos", "ha-cluster", "openbao", "identity", "postgres", "cli-tools", "service", "vault",
    "docs", "uniffi", "python", "swift", "wasm", "tenants", "edge", "released", "spring", "django", "rotation", "others",
    "keycloak", "hydra", "opa", "vault-aws", "vault-failover", "browser", "rotation-histories", "runtimes",
    "edge-long", "kotlin-1.9", "robolectric", "cli-large",
}
GROUPS = {
    "quick": {name: SUITES[name] for name in ("format", "core")},
    "usual": USUAL,
    "more": MORE,
    "nightly": NIGHTLY,
    "release": RELEASE,
}


def available(names: list[str]) -> list[str]:
    """Leaves out the suites that a group doesn't run on this machine, and says so."""
    lacking = {name: sorted(needs.unavailable().intersection(SUITES[name].needs.split())) for name in names}
    for name in filter(lacking.get, names):
        print(f"not run: {name}, which needs {', '.join(lacking[name])}", file=sys.stderr)
    return [name for name in names if not lacking[name]]


def jobs(names: list[str]) -> list[dict[str, str]]:
    """Returns the entries of a workflow's matrix that run these suites."""
    titles = dict.fromkeys(SUITES[name].job for name in names if SUITES[name].job)
    return [{"name": job, "suites": " ".join(name for name in names if SUITES[name].job == job)} for job in titles]
