"""Real OpenBao nodes on Raft storage that can be killed, frozen and sealed."""

import json
import signal
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from children import server
from ports import free_port
from servers import BAO, request

CONFIG = """
api_addr = "http://{address}"
cluster_addr = "https://{cluster_address}"
storage "raft" {{
  path = "{folder}"
}}
listener "tcp" {{
  address = "{address}"
  cluster_address = "{cluster_address}"
  tls_disable = true
}}
user_lockout "approle" {{
  disable_lockout = "true"
}}
"""


class Node:
    """A node that runs until `stack` closes."""

    def __init__(self, stack: ExitStack) -> None:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        address = f"127.0.0.1:{free_port()}"
        self.url = f"http://{address}"
        self._stack = stack
        self._key = ""
        self._token = ""
        self._config = Path(folder, "node.hcl")
        self._config.write_text(CONFIG.format(address=address, cluster_address=f"127.0.0.1:{free_port()}", folder=folder))
        self._start()

    def _start(self) -> None:
        self._process, _ = self._stack.enter_context(server([BAO, "server", f"-config={self._config}"]))

    def call(self, path: str, body: object = None) -> dict[str, Any]:
        return dict(json.loads(request(f"{self.url}/v1/{path}", body, token=self._token) or "{}"))

    def initialize(self) -> None:
        """Starts a cluster with AppRole, the secret `secret/app`, and the policy `app` that reads only that secret."""
        keys = self.call("sys/init", {"secret_shares": 1, "secret_threshold": 1})
        self._key = keys["keys"][0]
        self._token = keys["root_token"]
        self.unseal()
        # Reads are retried, so they wait for the election and for the new mount.
        self.call("sys/health")
        self.call("sys/mounts/secret", {"type": "kv-v2"})
        self.call("secret/config")
        self.call("secret/data/app", {"data": {"a": "1"}})
        self.call("sys/policies/acl/app", {"policy": 'path "secret/+/app" { capabilities = ["read"] }'})
        self.call("sys/auth/approle", {"type": "approle"})

    def join(self, leader: Node) -> None:
        self._key = leader._key
        self.call("sys/storage/raft/join", {"leader_api_addr": leader.url})
        self.unseal()
        self.call("sys/health?standbyok=true")

    def seal(self) -> None:
        # Without a body, the request would be a GET.
        self.call("sys/seal", {"unused": True})

    def unseal(self) -> None:
        self.call("sys/unseal", {"key": self._key})

    def kill(self) -> None:
        self._process.kill()

    def restart(self) -> None:
        self._start()
        self.unseal()

    def freeze(self) -> None:
        self._process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        self._process.send_signal(signal.SIGCONT)
