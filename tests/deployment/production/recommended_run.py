"""Executes every recommended `bao` command on real Raft nodes with TLS, and checks its effect.

Fails if the source contains a command that no scenario executes, or the reverse. To add one, pass its text to `Shell.follow`.
Usage: PYTHONPATH=tests/lib python3 tests/deployment/production/recommended_run.py
"""

import json
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import recommended
from children import ROOT, environment, server
from ports import free_port

BINARIES = ROOT / "tests" / "openbao" / ".servers" / "2.7.2"
LIMIT = 90
ROLE = "auth/approle/role/app"


class Shell:
    """An operator's shell. Records which recommended commands it has executed."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.executed: set[str] = set()
        self.env: dict[str, str] = environment({"HOME": str(folder), "BAO_CACERT": str(folder / "ca.crt")})
        self.env["PATH"] = f"{BINARIES}:{self.env['PATH']}"

    def attempt(self, command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["bash", "-c", command], input="", cwd=self.folder, env=self.env, capture_output=True, text=True, timeout=LIMIT
        )

    def run(self, command: str) -> str:
        result = self.attempt(command)
        assert result.returncode == 0, f"{command} failed: {result.stderr}"
        return result.stdout

    def query(self, command: str) -> Any:  # noqa: ANN401 (JSON)
        """Returns the JSON output of `bao COMMAND`, or an empty object if it printed none."""
        return json.loads(self.attempt(f"BAO_FORMAT=json bao {command}").stdout or "{}")

    def read(self, path: str) -> Any:  # noqa: ANN401 (JSON)
        return self.query(f"read {path}")["data"]

    def fill(self, template: str, **values: str) -> str:
        """Replaces `{name}` and `NAME` with the value of `name`, and `{}` with that of `value`.

        Records the template as executed.
        """
        self.executed.add(template)
        print(template, flush=True)
        command = template.replace("{}", "{value}")
        for name, value in values.items():
            command = re.sub(rf"\{{{name}\}}|\b{name.upper()}\b", value, command, flags=re.ASCII)
        return command

    def follow(self, template: str, *, extra: str = "", **values: str) -> str:
        """Executes a recommended command. `extra` replaces what a person would type at its prompt, or selects JSON."""
        return self.run(f"{self.fill(template, **values)} {extra}")


class Node:
    """The configuration of a Raft node."""

    def __init__(self, shell: Shell, name: str) -> None:
        self.shell, self.name = shell, name
        self.address, self.cluster = _free_address(), _free_address()
        self.url = f"https://{self.address}"
        (shell.folder / name).mkdir()
        self.raft = {"path": str(shell.folder / name), "node_id": name, "performance_multiplier": "1"}
        self.raft["autopilot_reconcile_interval"] = "2s"

    @contextmanager
    def running(self, storage: dict[str, Any] | None = None) -> Iterator[None]:
        folder = self.shell.folder
        tls = {"tls_cert_file": str(folder / "ca.crt"), "tls_key_file": str(folder / "ca.key")}
        config = {
            "api_addr": self.url,
            "cluster_addr": f"https://{self.cluster}",
            "storage": storage or {"raft": self.raft},
            "listener": [{"tcp": {"address": self.address, "cluster_address": self.cluster, **tls}}],
        }
        file = folder / f"{self.name}.json"
        file.write_text(json.dumps(config))
        with server([BINARIES / "bao", "server", f"-config={file}"], env={"HOME": str(folder)}) as (_, log):
            try:
                _until(f"{self.name} responds", lambda: bool(self.status()))
                yield
            except AssertionError:
                print(f"log of {self.name}:\n{log.read_text()[-1000:]}")
                raise

    def status(self) -> Any:  # noqa: ANN401 (JSON)
        return self.shell.query(f"status -address={self.url}")


def _free_address() -> str:
    return f"127.0.0.1:{free_port()}"


def _until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + LIMIT
    while not condition():
        assert time.monotonic() < deadline, f"not within {LIMIT} s: {what}"
        time.sleep(0.3)


def initialize_and_migrate(shell: Shell, node: Node) -> str:
    """Initializes single-node storage with one key and migrates it to Raft. Returns the key."""
    source = {"pebbledb": {"path": str(shell.folder / "pebbledb")}}
    with node.running(source):
        created = json.loads(shell.follow("bao operator init -format=json", extra="-key-shares=1 -key-threshold=1"))
    config = {"storage_source": source, "storage_destination": {"raft": node.raft}, "cluster_addr": f"https://{node.cluster}"}
    (shell.folder / "migrate.json").write_text(json.dumps(config))
    shell.follow("bao operator migrate -config=FILE", file="migrate.json")
    shell.env["BAO_TOKEN"] = created["root_token"]
    return str(created["unseal_keys_b64"][0])


def engines(shell: Shell) -> None:
    shell.follow("bao secrets enable -path={} -version=2 kv", value="secret")
    shell.run("bao secrets disable secret")
    shell.follow("bao secrets enable -path=secret -version=2 kv")
    shell.run("bao secrets enable -path=old -version=1 kv")
    shell.follow("bao kv enable-versioning {}", value="old/")
    mounts = shell.read("sys/mounts")
    assert [mounts[name]["options"]["version"] for name in ("secret/", "old/")] == ["2", "2"]
    # A new KVv2 mount rejects requests until it has upgraded its storage.
    put = "bao kv metadata put -custom-metadata=baokit_rotation=record -custom-metadata=owner=ada secret/app"
    _until("the mount accepts metadata", lambda: shell.attempt(put).returncode == 0)
    shell.follow("bao kv metadata patch -remove-custom-metadata=baokit_rotation", extra="secret/app")
    assert shell.read("secret/metadata/app")["custom_metadata"] == {"owner": "ada"}
    shell.follow("bao secrets disable {MOUNT}", MOUNT="secret")
    assert "secret/" not in shell.read("sys/mounts")
    shell.follow("bao write sys/config/cors allowed_origins=https://app.example")
    assert shell.read("sys/config/cors")["enabled"]


def policies(shell: Shell) -> None:
    (shell.folder / "app.hcl").write_text('path "secret/data/app/*" { capabilities = ["read"] }')
    shell.follow("bao policy write {} FILE", value="app", file="app.hcl")
    shell.follow("bao policy write NAME FILE", name="other", file="app.hcl")
    assert {"app", "other"} <= set(shell.query("policy list"))


def roles(shell: Shell) -> None:
    shell.run(f"bao auth enable approle && bao write {ROLE} bind_secret_id=false token_bound_cidrs=0.0.0.0/0 period=1h")
    shell.follow("bao write {path} bind_secret_id=true", path=ROLE)
    old = shell.query(f"write -f {ROLE}/secret-id")["data"]["secret_id_accessor"]
    shell.follow("bao write {path} secret_id_ttl=720h", path=ROLE)
    assert "720h" in shell.follow("bao write -f {path}/secret-id", path=ROLE)
    shell.follow("bao write {path}/secret-id-accessor/destroy secret_id_accessor=ACCESSOR", path=ROLE, accessor=old)
    assert old not in shell.query(f"list {ROLE}/secret-id")
    shell.follow("bao write {path} secret_id_bound_cidrs=ADDRESSES", path=ROLE, addresses="127.0.0.1/32")
    shell.follow("bao write {path} token_policies=NAMES", path=ROLE, names="app,other")
    shell.follow("bao write auth/approle/role/ROLE token_ttl=20m", role="app")
    assert shell.read(ROLE)["token_ttl"] == 1200
    shell.follow("bao write {path} token_period=0 token_ttl=20m token_max_ttl=4h", path=ROLE)
    expected = {
        "bind_secret_id": True,
        "secret_id_bound_cidrs": ["127.0.0.1/32"],
        "token_policies": ["app", "other"],
        "token_period": 0,
        "token_max_ttl": 4 * 3600,
    }
    role = shell.read(ROLE)
    assert {name: role[name] for name in expected} == expected

    ids = f"role_id=$(bao read -field=role_id {ROLE}/role-id) secret_id=$(bao write -f -field=secret_id {ROLE}/secret-id)"
    token = shell.run(f"bao write -field=token auth/approle/login {ids}")
    shell.follow("bao lease revoke -force -prefix PATH", path="auth/approle/login")
    _until("the lease is revoked", lambda: not shell.query(f"token lookup {token}"))
    lockout(shell)
    shell.follow("bao auth disable {APP_ROLE}", APP_ROLE="approle")
    assert "approle/" not in shell.read("sys/auth")


def lockout(shell: Shell) -> None:
    role_id = shell.read(f"{ROLE}/role-id")["role_id"]
    for _ in range(5):
        shell.attempt(f"bao write auth/approle/login role_id={role_id} secret_id=wrong")
    locked = json.loads(shell.follow("bao read -format=json sys/locked-users"))["data"]
    accessor = locked["by_namespace"][0]["mount_accessors"][0]["mount_accessor"]
    shell.follow("bao write -f sys/locked-users/MOUNT_ACCESSOR/unlock/ALIAS", mount_accessor=accessor, alias=role_id)
    assert shell.read("sys/locked-users")["total"] == 0
    shell.follow("bao auth tune -user-lockout-disable=true {mount}", mount="approle/")
    assert shell.read("sys/auth/approle/tune")["user_lockout_disable"]


def tokens(shell: Shell) -> None:
    command = "bao token create -orphan -policy=POLICY -ttl=1h -explicit-max-ttl=24h"
    accessor = json.loads(shell.follow(command, policy="app", extra="-format=json"))["auth"]["accessor"]
    token = shell.query(f"token lookup -accessor {accessor}")["data"]
    assert (token["policies"], token["orphan"], token["explicit_max_ttl"]) == (["app", "default"], True, 24 * 3600)
    assert accessor in shell.follow("bao list auth/token/accessors")
    assert "[app default]" in shell.follow("bao token lookup -accessor ACCESSOR", accessor=accessor)
    shell.follow("bao token revoke -accessor ACCESSOR", accessor=accessor)
    assert accessor not in shell.query("list auth/token/accessors")
    shell.run("bao write auth/token/roles/app token_period=1h")
    shell.follow("bao write auth/token/roles/ROLE token_explicit_max_ttl=24h", role="app")
    assert shell.read("auth/token/roles/app")["token_explicit_max_ttl"] == 24 * 3600


def root_token(shell: Shell, key: str) -> None:
    """Revokes the root token as doctor advises, and generates a new one with the administrator's login."""
    (shell.folder / "password").write_text("correct-horse")
    rule = 'path "sys/generate-root-token/*" { capabilities = ["read", "update", "delete"] }'
    assert rule.replace('"', '\\"') in (ROOT / recommended.commands()["bao policy write admin FILE"]).read_text()
    (shell.folder / "admin.hcl").write_text(rule)
    shell.follow("bao policy write admin FILE", file="admin.hcl")
    shell.follow("bao auth enable userpass")
    user = "bao write auth/userpass/users/NAME password=@PASSWORD_FILE token_policies=admin token_ttl=1h token_max_ttl=4h"
    shell.follow(user, name="ada", password_file="password")
    shell.run("bao auth tune -user-lockout-disable=true userpass")
    shell.follow("bao auth tune -user-lockout-disable=false {mount}", mount="userpass/")
    assert not shell.read("sys/auth")["userpass/"]["config"]["user_lockout_config"]["user_lockout_disable"]
    admin = shell.follow("bao login -token-only -method=userpass username=NAME", name="ada", extra="password=correct-horse")
    shell.follow("bao token revoke -self")
    assert not shell.query("token lookup")
    assert "permission denied" in shell.attempt("BAO_TOKEN= bao operator generate-root -init").stderr

    shell.env["BAO_TOKEN"] = admin.strip()
    started = json.loads(shell.follow("bao operator generate-root -init", extra="-format=json"))
    encoded = shell.query(f"operator generate-root -nonce={started['nonce']} {key}")["encoded_token"]
    shell.env["BAO_TOKEN"] = shell.run(f"bao operator generate-root -decode={encoded} -otp={started['otp']}").strip()
    assert shell.query("token lookup")["data"]["policies"] == ["root"]


def rotate_keys(shell: Shell, key: str) -> list[str]:
    """Splits the single unseal key into five. Returns three of them."""
    started = json.loads(shell.follow("bao operator rotate-keys -init -key-shares=5 -key-threshold=3", extra="-format=json"))
    rotated = shell.follow("bao operator rotate-keys -nonce=NONCE", nonce=started["nonce"], extra=f"-format=json {key}")
    assert shell.query("status")["t"] == 3
    return list(json.loads(rotated)["keys_base64"][:3])


def members(shell: Shell, leader: Node, other: Node, keys: list[str]) -> None:
    def votes() -> dict[str, bool]:
        config = shell.query("operator raft list-peers").get("data", {}).get("config", {})
        return {peer["node_id"]: peer["voter"] for peer in config.get("servers", [])}

    shell.run("bao operator raft autopilot set-config -server-stabilization-time=1s")
    join = "bao operator raft join -address={url} -leader-ca-cert=@CA_FILE LEADER_URL"
    shell.follow(join, url=other.url, ca_file="ca.crt", leader_url=leader.url)
    # A plan of ha-cluster also joins a node that retry_join has already joined.
    join = "bao operator raft join -address={url}{ca} {}"
    shell.follow(join, url=other.url, ca=" -leader-ca-cert=@ca.crt", value=leader.url)
    for key in keys:
        shell.follow("bao operator unseal -address={url}", url=other.url, extra=key)
    _until("the new node is unsealed", lambda: not other.status()["sealed"])
    assert other.name in shell.follow("bao operator raft list-peers")
    _until("autopilot promotes the new node", lambda: votes().get(other.name))
    shell.run(f"bao operator raft demote {other.name}")
    _until("the new node is demoted", lambda: votes().get(other.name) is False)
    shell.follow("bao operator raft promote {id}", id=other.name)
    _until("the new node votes", lambda: votes().get(other.name))

    # Run this against a standby: doctor recommends it without knowing which node BAO_ADDR points to.
    shell.env["BAO_ADDR"] = other.url
    _until("the standby follows", lambda: shell.query("token lookup"))
    shell.follow("bao operator raft snapshot save {folder}/$(date -u +%Y%m%dT%H%M%SZ).snap", folder=".")
    assert [file.stat().st_size > 0 for file in shell.folder.glob("*.snap")] == [True]


def leadership(shell: Shell, nodes: list[Node], keys: list[str]) -> None:
    before = {_leads_since(node) for node in nodes}
    shell.follow("bao operator step-down")
    _until("a new election", lambda: {_leads_since(node) for node in nodes} - before)
    standby = _find_standby(shell, nodes)
    # A former leader forwards requests before it has reloaded its token store, which sealing needs, so retry.
    seal = shell.fill("bao operator seal -address={}", value=standby.url)
    _until("the standby accepts the seal command", lambda: shell.attempt(seal).returncode == 0)
    assert standby.status()["sealed"]
    for key in keys:
        shell.follow("bao operator unseal -address=URL", url=standby.url, extra=key)
    standby = _find_standby(shell, nodes)
    shell.follow("bao operator raft remove-peer {id}", id=standby.name)
    assert standby.name not in shell.run("bao operator raft list-peers")


def _find_standby(shell: Shell, nodes: list[Node]) -> Node:
    """Waits until the cluster accepts writes and the standby accepts the token. Points BAO_ADDR at the leader."""
    _until("a write succeeds", lambda: shell.attempt("bao write cubbyhole/probe a=b").returncode == 0)
    standby, leader = sorted(nodes, key=lambda node: bool(_leads_since(node)))
    shell.env["BAO_ADDR"] = leader.url
    _until("the standby follows", lambda: shell.query(f"token lookup -address={standby.url}"))
    return standby


def _leads_since(node: Node) -> str | None:
    status = node.status()
    return str(status["active_time"]) if status.get("is_self") else None


def new_servers(shell: Shell) -> None:
    node = Node(shell, "new")
    with node.running({"inmem": {}}):
        shell.follow("bao operator init -address={url}", url=node.url)
        assert node.status()["initialized"]
    address = _free_address()
    command = shell.fill("bao server -dev -dev-root-token-id=root").split()
    with server([BINARIES / "bao", *command[1:]], env={"HOME": str(shell.folder), "BAO_DEV_LISTEN_ADDRESS": address}):
        shell.env |= {"BAO_ADDR": f"http://{address}", "BAO_TOKEN": "root"}
        _until("the dev server accepts its token", lambda: shell.query("token lookup"))
        del shell.env["BAO_TOKEN"]
        shell.follow("bao login", extra="root")
        assert (shell.folder / ".vault-token").read_text() == "root"


def main() -> int:
    with ExitStack() as stack:
        shell = Shell(Path(stack.enter_context(tempfile.TemporaryDirectory())))
        shell.run(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 1 -subj /CN=test "
            "-addext subjectAltName=IP:127.0.0.1 -keyout ca.key -out ca.crt"
        )
        first, second = Node(shell, "first"), Node(shell, "second")
        shell.env["BAO_ADDR"] = first.url
        key = initialize_and_migrate(shell, first)
        stack.enter_context(first.running())
        stack.enter_context(second.running())
        shell.follow("bao operator unseal", extra=key)
        _until("the first node leads", lambda: _leads_since(first) and shell.query("token lookup"))
        for scenario in (engines, policies, roles, tokens):
            scenario(shell)
        root_token(shell, key)
        keys = rotate_keys(shell, key)
        members(shell, first, second, keys)
        leadership(shell, [first, second], keys)
        new_servers(shell)
    found = recommended.commands()
    problems = [f"{file} recommends `{it}`, which no scenario executes" for it, file in found.items() if it not in shell.executed]
    problems += [f"a scenario executes `{it}`, which nothing recommends" for it in sorted(shell.executed - set(found))]
    print("\n".join(problems) or f"executed all {len(found)} recommended commands")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
