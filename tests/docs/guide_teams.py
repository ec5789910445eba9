"""Follows docs/guide/teams.md in one shell on a real server, and checks the page's claims between its blocks.

The suite `guide` runs this with `bao`, `baokit`, `jq` and `openssl` on the path. It starts its own server, because the page
reads the audit log, and an audit device can only be declared in a server's configuration.
"""

import json
import os
import re
import select
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

PAGE = (Path(__file__).resolve().parents[2] / "docs" / "guide" / "teams.md").read_text()
BLOCK = re.compile(r"^```(sh|hcl)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
TIMEOUT_SECONDS = 60
ROOT = "root"
TEAM = "payments"
# The first team's name is a prefix of this one, which a careless rule or filter would match too.
OTHER_TEAM = "payments-eu"
SESSION = f"secret/data/teams/{TEAM}/session"


def blocks(language: str) -> list[str]:
    return [code for found, code in BLOCK.findall(PAGE) if found == language]


class Server:
    """A client of the server's HTTP API, which is much faster than a `bao` process for each check."""

    def __init__(self, address: str) -> None:
        self.address = address

    def send(self, method: str, path: str, token: str, body: dict[str, Any] | None = None) -> tuple[int, Any]:
        connection = HTTPConnection(self.address, timeout=TIMEOUT_SECONDS)
        try:
            connection.request(method, f"/v1/{path}", None if body is None else json.dumps(body), {"X-Vault-Token": token})
            response = connection.getresponse()
            return response.status, json.loads(response.read() or "null")
        finally:
            connection.close()

    def status(self, path: str, token: str = ROOT) -> int:
        return self.send("GET", path, token)[0]

    def get(self, path: str, token: str = ROOT) -> Any:  # noqa: ANN401
        status, response = self.send("GET", path, token)
        assert status == HTTPStatus.OK, (path, response)
        return response["data"]

    def post(self, path: str, body: dict[str, Any], token: str = ROOT) -> Any:  # noqa: ANN401
        status, response = self.send("POST", path, token, body)
        assert status in (HTTPStatus.OK, HTTPStatus.NO_CONTENT), (path, response)
        return response

    def is_valid(self, token: str) -> bool:
        return self.status("auth/token/lookup-self", token) == HTTPStatus.OK

    def create_token(self, *policies: str, parent: str = ROOT, kind: str = "service") -> str:
        return str(self.post("auth/token/create", {"policies": policies, "type": kind}, parent)["auth"]["client_token"])


class Shell:
    """One bash process, with the options of a reader's terminal: a failed command doesn't stop it."""

    def __init__(self, process: subprocess.Popen[str], folder: Path) -> None:
        self.process = process
        self.folder = folder

    def attempt(self, script: str) -> tuple[bool, str]:
        """Returns whether every command of a script succeeded, and the output."""
        assert self.process.stdin and self.process.stdout
        (self.folder / "block.sh").write_text(f"trap 'failed=1' ERR\n{script}\nlast=$?\ntrap - ERR\n")
        self.process.stdin.write("failed=0; source block.sh < /dev/null > output 2>&1; echo $((failed + last))\n")
        self.process.stdin.flush()
        assert select.select([self.process.stdout], [], [], TIMEOUT_SECONDS)[0], f"timed out:\n{script}"
        return self.process.stdout.readline() == "0\n", (self.folder / "output").read_text()

    def run(self, script: str) -> str:
        """Runs a script that must succeed without a warning, and print what its comments promise."""
        succeeded, output = self.attempt(script)
        assert succeeded and "warning" not in output.lower(), f"{script}\n{output}"
        for line in re.findall(r"# prints (.+)$", script, re.MULTILINE):
            assert line in output.splitlines(), f"the output lacks {line!r}:\n{output}"
        return output

    def fails(self, script: str, message: str) -> None:
        succeeded, output = self.attempt(script)
        assert not succeeded and message in output, f"expected a failure with {message!r}:\n{script}\n{output}"

    def fails_with_token(self, token: str, script: str, message: str) -> None:
        self.run(f"BAO_TOKEN={token}")
        self.fails(script, message)
        self.run(f"BAO_TOKEN={ROOT}")


class Team:
    """The credential that the shell has just issued, and a token from it."""

    def __init__(self, server: Server, shell: Shell, name: str) -> None:
        self.server = server
        self.secret = f"secret/data/teams/{name}/api"
        self.role_id, self.secret_id = shell.run('echo "$role_id" "$secret_id"').split()
        self.token = self.log_in()

    def log_in(self) -> str:
        """Returns a new token, or an empty string if the server rejects the credential."""
        _, response = self.server.send("POST", "auth/approle/login", "", {"role_id": self.role_id, "secret_id": self.secret_id})
        return str(response["auth"]["client_token"]) if "auth" in response else ""

    def can_read(self, token: str) -> bool:
        return self.server.status(self.secret, token) == HTTPStatus.OK


class Walkthrough:
    """The page's sections, which must run in order."""

    team: Team
    other: Team
    other_lease: str

    def __init__(self, server: Server, shell: Shell) -> None:
        self.server = server
        self.shell = shell
        self.remaining = blocks("sh")

    def next_block(self, expected: str) -> str:
        block = self.remaining.pop(0)
        assert expected in block, f"expected a block with {expected!r}, but the page has:\n{block}"
        return block

    def step(self, block: str) -> str:
        """Runs a block, and checks that the other team has lost nothing."""
        output = self.shell.run(block)
        assert self.server.get(self.other.secret, self.other.token)["data"] == {"token": "t0ken"}
        assert self.has_lease(self.other_lease)
        token = self.other.log_in()
        assert self.other.can_read(token)
        # Each token that stays would slow down `revoke_tokens`.
        self.server.post("auth/token/revoke-self", {}, token)
        return output

    def issue_lease(self, role: str, token: str) -> str:
        return str(self.server.post(f"pki/issue/{role}", {"common_name": "app"}, token)["lease_id"])

    def has_lease(self, lease: str) -> bool:
        return self.server.send("POST", "sys/leases/lookup", ROOT, {"lease_id": lease})[0] == HTTPStatus.OK

    def prepare(self) -> None:
        """Enables AppRole, and certificates with leases, which stand in for database credentials."""
        self.server.post("sys/auth/approle", {"type": "approle"})
        self.server.post("sys/mounts/pki", {"type": "pki"})
        self.server.post("pki/root/generate/internal", {"common_name": "ca", "key_type": "ec"})
        for name in (TEAM, OTHER_TEAM):
            self.server.post(f"pki/roles/{name}", {"allow_any_name": True, "generate_lease": True, "key_type": "ec", "ttl": "1h"})
        self.shell.run(self.next_block("pipefail"))

    def onboard(self) -> None:
        policy, role, login = map(self.next_block, ("sys/policies/acl", "secret_id=", "as_team"))
        self.shell.run((policy + role + login).replace(TEAM, OTHER_TEAM))
        self.other = Team(self.server, self.shell, OTHER_TEAM)
        self.other_lease = self.issue_lease(OTHER_TEAM, ROOT)

        for block in (policy, role, login):
            self.step(block)
        self.team = Team(self.server, self.shell, TEAM)
        self.shell.fails(policy, "existing entry")
        self.shell.fails(f"as_team read secret/teams/{OTHER_TEAM}/api", "PERMISSION_DENIED")
        assert not self.team.can_read(self.other.token)

        for action, expected in (("delete", HTTPStatus.NO_CONTENT), ("undelete", HTTPStatus.NO_CONTENT), ("destroy", 403)):
            status, _ = self.server.send("POST", f"secret/{action}/teams/{TEAM}/api", self.team.token, {"versions": [1]})
            assert status == expected, action

    def generate(self) -> None:
        block = self.next_block("--cas 0")
        self.step(block)
        first = self.server.get(SESSION)
        assert re.fullmatch("[0-9a-f]{64}", first["data"]["key"])
        self.step(block)
        assert self.server.get(SESSION) == first

        # This is also what the loser of a race sees: the read finds no value, but the secret has a version.
        self.shell.fails(block.replace("session#key", "session#missing"), "CAS_CONFLICT")
        assert self.server.get(SESSION) == first

    def handle_leak(self) -> None:
        leaked = self.server.get(SESSION, self.team.token)["data"]["key"]
        assert self.server.status(SESSION, self.other.token) == HTTPStatus.FORBIDDEN
        self.step(self.next_block("baokit copy"))
        self.server.post("secret/data/shared/url", {"data": {"url": f"https://app:{leaked}@host"}})

        self.step(self.next_block("baokit rotate"))
        new = self.server.get(SESSION)["data"]["key"]
        assert new != leaked
        assert self.server.get(f"{SESSION}?version=1", self.team.token)["data"]["key"] == leaked

        search = self.next_block("baokit export")
        assert sorted(self.step(search).split()) == ["shared/url", f"teams/{TEAM}/session-backup"]
        self.shell.fails_with_token(self.team.token, search, "PERMISSION_DENIED")

        self.step(self.next_block("baokit destroy"))
        for path in (SESSION, f"{SESSION}-backup"):
            status, response = self.server.send("GET", f"{path}?version=1", ROOT)
            assert status == HTTPStatus.NOT_FOUND and response["data"]["metadata"]["destroyed"]
        assert self.server.get(SESSION, self.team.token)["data"]["key"] == new

        self.shell.run(self.next_block("reads()"))
        readers = self.next_block("@tsv")
        rows = [line.split("\t")[1:] for line in self.step(readers).splitlines()]
        assert ["1", TEAM, f"default,{TEAM}", "127.0.0.1", ""] in rows, rows
        assert not any(OTHER_TEAM in row for row in rows), "a denied request counts as a read"
        self.shell.fails(readers.replace("/session", "/mistyped"), "no reads")

    def revoke_access(self) -> None:
        # A second policy lets a token of the role create a child and a lease, and read outside its folder.
        rules = {"auth/token/create": "update", f"pki/issue/{TEAM}": "update", "secret/data/shared/*": "read"}
        extra = {"path": {path: {"capabilities": [capability]} for path, capability in rules.items()}}
        self.server.post("sys/policies/acl/extra", {"policy": json.dumps(extra)})
        self.server.post(f"auth/approle/role/{TEAM}", {"token_policies": [TEAM, "extra"]})
        parent = self.team.log_in()
        child = self.server.create_token(TEAM, "extra", parent=parent)
        lease = self.issue_lease(TEAM, parent)
        self.server.get("secret/data/shared/url", child)
        tokens = (self.team.token, parent, child)

        delete_role = self.next_block("bao delete auth/approle/role")
        self.shell.fails(delete_role.replace(TEAM, "mistyped"), "No value found")
        self.step(delete_role)
        assert not self.team.log_in()
        assert all(map(self.team.can_read, tokens)), "the page says that tokens outlive their role"

        revoke = self.next_block("revoke_tokens")
        # This token may find the team's tokens, but not revoke them.
        rules = {"auth/token/accessors": "list", "auth/token/lookup-accessor": "update"}
        finder = {"path": {path: {"capabilities": [capability, "sudo"]} for path, capability in rules.items()}}
        self.server.post("sys/policies/acl/finder", {"policy": json.dumps(finder)})
        finder_token = self.server.create_token("finder")
        self.shell.fails_with_token(self.other.token, revoke, "permission denied")
        self.shell.fails_with_token(finder_token, revoke, "revoke-accessor")
        self.server.post("auth/token/revoke-self", {}, finder_token)

        assert self.step(revoke) == f"Revoked 2 tokens of the role {TEAM}.\n"
        assert not any(map(self.server.is_valid, tokens))
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while self.has_lease(lease):
            assert time.monotonic() < deadline, "the lease has outlived its token"
            time.sleep(0.05)

        # After a leaked secret ID, the page creates the role again. The old secret ID must not return with it.
        self.server.post(f"auth/approle/role/{TEAM}", {"role_id": self.team.role_id, "token_policies": [TEAM]})
        assert not self.team.log_in()
        self.server.send("DELETE", f"auth/approle/role/{TEAM}", ROOT)

    def revoke_leases(self) -> None:
        block = self.next_block("bao lease revoke").replace("database/roles", "pki/roles").replace("database/creds", "pki/issue")
        lease = self.issue_lease(TEAM, ROOT)
        self.shell.fails(block.replace(TEAM, "mistyped"), "No value found")
        self.step(block)
        assert not self.has_lease(lease)

    def delete_policy(self) -> None:
        person = self.server.create_token(TEAM, OTHER_TEAM)
        batch = self.server.create_token(TEAM, kind="batch")
        assert self.team.can_read(person) and self.team.can_read(batch)
        policy = self.server.get(f"sys/policies/acl/{TEAM}")["policy"]

        block = self.next_block("bao policy delete")
        self.shell.fails(block.replace(TEAM, "mistyped"), "No policy named")
        self.step(block)
        assert not self.team.can_read(person) and not self.team.can_read(batch)
        assert self.other.can_read(person)

        self.server.post(f"sys/policies/acl/{TEAM}", {"policy": policy})
        assert self.team.can_read(person), "the page says that a new policy with the name applies to old tokens"
        self.server.send("DELETE", f"sys/policies/acl/{TEAM}", ROOT)
        self.server.post("auth/token/revoke-self", {}, person)

    def remove_secrets(self) -> None:
        seen = self.step(self.next_block("baokit search")).splitlines()
        assert "secret/data/shared/url" in seen, "the list lacks what a child token has read"
        assert f"openbao+kv2://{self.other.secret.replace('/data/', '/')}" not in seen

        block = self.next_block("destroy --all")
        self.shell.fails(block.replace(TEAM, "mistyped"), "mistyped")
        self.step(block)
        assert self.server.get("secret/metadata/teams?list=true")["keys"] == [f"{OTHER_TEAM}/"]


@contextmanager
def running(command: list[str], folder: Path, env: dict[str, str], pipes: int) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(command, cwd=folder, env=env, stdin=pipes, stdout=pipes, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def wait_until_ready(server: Server, process: subprocess.Popen[str]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while process.poll() is None and time.monotonic() < deadline:
        with suppress(ConnectionError):
            if server.status("secret/config") == HTTPStatus.OK:
                return
        time.sleep(0.05)
    raise RuntimeError("OpenBao did not start")


def main(folder: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = f"127.0.0.1:{listener.getsockname()[1]}"
    env = {"PATH": os.environ["PATH"], "HOME": str(folder), "BAO_ADDR": f"http://{address}", "BAO_TOKEN": ROOT}
    (audit_device,) = blocks("hcl")
    (folder / "audit.hcl").write_text(audit_device.replace("/var/log/openbao", str(folder)))
    bao = ["bao", "server", "-dev", f"-dev-root-token-id={ROOT}", "-dev-no-store-token", f"-dev-listen-address={address}"]

    with (
        running([*bao, "-config=audit.hcl", "-log-level=error"], folder, env, subprocess.DEVNULL) as openbao,
        running(["bash"], folder, env, subprocess.PIPE) as bash,
    ):
        server = Server(address)
        wait_until_ready(server, openbao)
        page = Walkthrough(server, Shell(bash, folder))
        page.prepare()
        page.onboard()
        page.generate()
        page.handle_leak()
        page.revoke_access()
        page.revoke_leases()
        page.delete_policy()
        page.remove_secrets()
        assert not page.remaining, f"these blocks didn't run: {page.remaining}"


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        main(Path(name))
