"""Three real Vault nodes with Raft storage on 127.0.0.1, which can be killed and restarted."""

import os
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from ports import free_port
from vault_harness import PATH, PATIENCE, Server, wait_until

# The statuses of sys/health.
ACTIVE = 200
STANDBY = 429
# With the default multiplier of 5, a split vote can outlast a client's default timeout.
CONFIG = """
api_addr      = "http://{address}"
cluster_addr  = "https://{cluster_address}"
disable_mlock = true
storage "raft" {{
  path                         = "{folder}"
  node_id                      = "{folder.name}"
  performance_multiplier       = 2
  autopilot_reconcile_interval = "3s"
}}
listener "tcp" {{
  address         = "{address}"
  cluster_address = "{cluster_address}"
  tls_disable     = true
}}
"""


class Node(Server):
    """Keeps its addresses, storage and log across restarts."""

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        address = f"127.0.0.1:{free_port()}"
        cluster_address = f"127.0.0.1:{free_port()}"
        super().__init__(f"http://{address}")
        self._stack = stack
        self._folder = folder
        folder.mkdir()
        (folder / "node.hcl").write_text(CONFIG.format(address=address, cluster_address=cluster_address, folder=folder))

    def start(self) -> None:
        command = [os.environ["REAL_VAULT"], "server", f"-config={self._folder / 'node.hcl'}"]
        env = {"PATH": PATH, "HOME": str(self._folder)}
        with (self._folder / "log").open("a") as log:
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=env)
        self._stack.callback(self.kill)
        wait_until(self.health)

    def kill(self) -> None:
        self._process.kill()
        self._process.wait(PATIENCE)

    def health(self) -> int | None:
        """Returns the status of sys/health, or `None` if the node doesn't listen yet."""
        assert self._process.poll() is None, (self._folder / "log").read_text()[-4000:]
        try:
            return self.send("GET", "/v1/sys/health")[0]
        except ConnectionRefusedError:
            return None


class Cluster:
    """Runs until `stack` closes. As in dev mode, `root` is a root token."""

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        self.nodes = [Node(stack, folder / f"node-{number}") for number in range(3)]
        for node in self.nodes:
            node.start()

        first, *standbys = self.nodes
        keys = first.call("POST", "sys/init", secret_shares=1, secret_threshold=1)
        self._unseal_key = keys["keys"][0]
        self._unseal(first)
        wait_until(lambda: first.health() == ACTIVE)
        status, response = first.send("POST", "/v1/auth/token/create", {"id": "root"}, token=keys["root_token"])
        assert status == 200, response

        for node in standbys:
            node.call("POST", "sys/storage/raft/join", leader_api_addr=first.url)
            self._unseal(node)
        wait_until(lambda: sum(member["voter"] for member in self._members()) == len(self.nodes))

    def leader(self) -> Node:
        """Returns the active node. All nodes must be running."""
        (leader,) = (node for node in self.nodes if node.health() == ACTIVE)
        return leader

    def fail_over(self, leader: Node) -> None:
        """Kills `leader`. Once another node is active, restarts it and waits until it has caught up."""
        leader.kill()
        survivors = [node for node in self.nodes if node is not leader]
        wait_until(lambda: any(node.health() == ACTIVE for node in survivors))

        leader.start()
        self._unseal(leader)
        committed = self.leader().call("GET", "sys/leader")["raft_committed_index"]
        wait_until(lambda: leader.call("GET", "sys/leader").get("raft_applied_index", 0) >= committed)

    def _unseal(self, node: Node) -> None:
        node.call("POST", "sys/unseal", key=self._unseal_key)
        wait_until(lambda: node.health() in (ACTIVE, STANDBY))

    def _members(self) -> list[dict[str, Any]]:
        return list(self.nodes[0].call("GET", "sys/storage/raft/configuration")["data"]["config"]["servers"])
