"""Three real nodes with the simulator's initial state, and the actions that the table applies to them."""

import time
from contextlib import ExitStack, closing
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPMessage

import servers
from children import CannotRun
from raft_cluster import Cluster

ROLES = ["leader", "standby", "stale"]
SETUP = {
    "sys/mounts/secret": {"type": "kv-v2"},
    "sys/policies/acl/app": {"policy": 'path "secret/*" { capabilities = ["create", "read", "update", "delete", "list"] }'},
    "sys/auth/approle": {"type": "approle"},
    "auth/approle/role/app": {"token_policies": ["app"]},
    "auth/approle/role/app/role-id": {"role_id": "role-id"},
    "auth/approle/role/app/custom-secret-id": {"secret_id": "secret-id"},
}
# Autopilot works from a state that is up to 2 s old, so it can add a node again that was removed after its promotion.
AUTOPILOT_SECONDS = 4
MAX_REMOVALS = 5
# The status of a request whose connection the server closed.
CLOSED = 0


@dataclass
class Response:
    status: int
    headers: HTTPMessage
    body: bytes


class FactCluster(Cluster):
    """`url` is a load balancer that picks a node per connection."""

    def __init__(self, stack: ExitStack, version: str) -> None:
        super().__init__(stack, has_balancer=True, bao=servers.BAO.parents[1] / version / "bao")
        self._snapshot = b""
        for path, body in SETUP.items():
            self.request(path, body)
        self.wait_for("auth/approle/role/app")
        self.wait_for("secret/config")

    def wait_for(self, path: str) -> None:
        """Waits until every node can read `path`."""
        for node in self.nodes:
            node.request(path, token=self.root_token)

    def send(self, role: str, request: str, headers: dict[str, str], body: bytes | None = None) -> Response:
        """Sends a request such as `GET sys/health` once, and follows no redirect."""
        method, path = request.split()
        with closing(HTTPConnection(self.nodes[ROLES.index(role)].address, timeout=60)) as connection:
            connection.request(method, f"/v1/{path}", body, headers)
            try:
                response = connection.getresponse()
            except ConnectionError:
                return Response(CLOSED, HTTPMessage(), b"")
            return Response(response.status, response.headers, response.read())

    def send_as_root(self, role: str, request: str, body: bytes | None = None) -> bytes:
        """Returns the response's body. Fails unless the request succeeds."""
        response = self.send(role, request, {"X-Vault-Token": self.root_token}, body)
        if response.status not in (200, 204):
            raise CannotRun(f"{request} returned {response.status}: {response.body!r}")
        return response.body

    def apply(self, action: str) -> None:
        match action:
            case "remove":
                self._remove_stale_node()
            case "seal":
                self.send_as_root("stale", "POST sys/seal")
            case "save":
                self._snapshot = self.send_as_root("leader", "GET sys/storage/raft/snapshot")
            case "restore":
                self.send_as_root("leader", "POST sys/storage/raft/snapshot", self._snapshot)
            case "lose-quorum":
                for node in self.nodes[1:]:
                    node.process.kill()
            case _:
                raise CannotRun(f"unknown action: {action}")

    def _remove_stale_node(self) -> None:
        node_id = f"node-{ROLES.index('stale')}"
        for _ in range(MAX_REMOVALS):
            self.request("sys/storage/raft/remove-peer", {"server_id": node_id})
            time.sleep(AUTOPILOT_SECONDS)
            members = self.request("sys/storage/raft/configuration")["data"]["config"]["servers"]
            if all(member["node_id"] != node_id for member in members):
                return
        raise CannotRun(f"{node_id} is still a member")
