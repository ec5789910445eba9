"""Real Raft nodes whose audit device or disk can stall: one alone, or three behind HAProxy."""

import ctypes
import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import servers
from audit_pipe import AuditPipe
from children import CannotRun
from ports import free_port

PR_SET_PTRACER = 0x59616D61
# A server whose audit log has been silent for this many seconds has no queued requests.
QUIET_TIME = 1
NODE = """
api_addr     = "http://{address}"
cluster_addr = "https://{cluster_address}"
storage "raft" {{
  path                         = "{folder}"
  node_id                      = "{folder.name}"
  performance_multiplier       = {multiplier}
  autopilot_reconcile_interval = "3s"
}}
listener "tcp" {{
  address         = "{address}"
  cluster_address = "{cluster_address}"
  tls_disable     = true
}}
audit "file" "pipe" {{
  options {{
    file_path = "stdout"
  }}
}}
"""
# Round robin, like the backend `unsealed` of examples/deploy/haproxy.cfg. A health check has more time, because strace slows a
# node down on a busy machine.
HAPROXY = """
global
  maxconn 1500
listen openbao
  bind {address}
  mode tcp
  timeout connect 2s
  timeout client 95s
  timeout server 95s
  timeout check 10s
  retries 3
  option redispatch 1
  balance roundrobin
  option httpchk GET /v1/sys/health?standbyok=true
  http-check expect status 200
  default-server check inter 500ms fall 2 rise 1 on-marked-down shutdown-sessions
"""


class Node:
    def __init__(self, stack: ExitStack, folder: Path, bao: Path, *, is_alone: bool, settings: str = "") -> None:
        self.address = f"127.0.0.1:{free_port()}"
        self.url = f"http://{self.address}"
        folder.mkdir()
        self.log = log = folder / "log"
        self.audit = AuditPipe(log)
        config = folder / "node.hcl"
        # Short Raft timeouts speed up the start, but would cause elections in a cluster on a busy machine.
        multiplier = 1 if is_alone else 5
        cluster_address = f"127.0.0.1:{free_port()}"
        text = NODE.format(address=self.address, cluster_address=cluster_address, folder=folder, multiplier=multiplier)
        config.write_text(settings + text)
        # Ubuntu lets strace attach only to its own children, or to a process that has named one of its ancestors.
        allow_strace = partial(ctypes.CDLL(None).prctl, PR_SET_PTRACER, ctypes.c_ulong(os.getpid()), 0, 0, 0)
        with log.open("a") as errors:
            command = [str(bao), "server", f"-config={config}"]
            self.process = subprocess.Popen(
                command, stdout=self.audit.write_end, stderr=errors, text=True, preexec_fn=allow_strace
            )
        stack.enter_context(self.process)
        stack.callback(self.process.kill)
        os.close(self.audit.write_end)
        servers.wait_for("server started", self.process, log)

    def request(self, path: str, body: object = None, token: str = "") -> dict[str, Any]:
        return dict(json.loads(servers.request(f"{self.url}/v1/{path}", body, token=token) or "{}"))


class Cluster:
    """Runs until `stack` closes. Clients connect to `url`. `settings` is added to each node's configuration."""

    def __init__(self, stack: ExitStack, *, has_balancer: bool, bao: Path = servers.BAO, settings: str = "") -> None:
        self.has_balancer = has_balancer
        self._folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        count = 3 if has_balancer else 1
        folders = [self._folder / f"node-{number}" for number in range(count)]
        self.nodes = [Node(stack, folder, bao, is_alone=count == 1, settings=settings) for folder in folders]
        first, *standbys = self.nodes
        keys = first.request("sys/init", {"secret_shares": 1, "secret_threshold": 1})
        self.root_token = str(keys["root_token"])
        unseal = {"key": keys["keys"][0]}
        first.request("sys/unseal", unseal)
        first.request("sys/health")
        for node in standbys:
            node.request("sys/storage/raft/join", {"leader_api_addr": first.url})
            node.request("sys/unseal", unseal)
        _wait_until(self._all_nodes_vote, "all nodes are voters")
        self.url = self._start_balancer(stack) if has_balancer else first.url

    def request(self, path: str, body: object = None) -> dict[str, Any]:
        """Sends a request with the root token, bypassing the balancer."""
        return self.nodes[0].request(path, body, self.root_token)

    def leader(self) -> Node:
        url = self.request("sys/leader")["leader_address"]
        return next((node for node in self.nodes if node.url == url), self.nodes[0])

    def limit(self, capacity: float) -> None:
        """Limits each node to `capacity` requests per second."""
        for node in self.nodes:
            node.audit.capacity = capacity

    def drain(self) -> int:
        """Lifts the limit, and waits for the queued requests. Returns how many requests all nodes have audited so far."""
        self.limit(float("inf"))
        pipes = [node.audit for node in self.nodes]
        _wait_until(lambda: all(time.monotonic() > pipe.last_entry_at + QUIET_TIME for pipe in pipes), "the nodes are idle")
        return sum(pipe.requests for pipe in pipes)

    def stall_audit(self, seconds: float) -> None:
        """Stalls every node's audit device, as a shared log collector would. Returns immediately."""
        for node in self.nodes:
            node.audit.stall(seconds)

    @contextmanager
    def stalled_disk(self) -> Iterator[None]:
        """Blocks the leader's `fdatasync` calls."""
        delay = ["-e", "trace=fdatasync", "-e", "inject=fdatasync:delay_enter=600s"]
        command = ["strace", "-f", "-o", os.devnull, *delay, "-p", str(self.leader().process.pid)]
        log = self._folder / "strace.log"
        with log.open("w") as errors, subprocess.Popen(command, stderr=errors, text=True) as strace:
            try:
                servers.wait_for("attached", strace, log)
                yield
            finally:
                strace.kill()

    def _all_nodes_vote(self) -> bool:
        members = self.request("sys/storage/raft/configuration")["data"]["config"]["servers"]
        return len([member for member in members if member["voter"]]) == len(self.nodes)

    def _start_balancer(self, stack: ExitStack) -> str:
        address = f"127.0.0.1:{free_port()}"
        config = self._folder / "haproxy.cfg"
        backends = "".join(f"  server node-{number} {node.address}\n" for number, node in enumerate(self.nodes))
        config.write_text(HAPROXY.format(address=address) + backends)
        executable = shutil.which("haproxy") or "/usr/sbin/haproxy"
        stack.callback(stack.enter_context(subprocess.Popen([executable, "-db", "-f", config])).kill)
        servers.request(f"http://{address}/v1/sys/leader", token="")
        return f"http://{address}"


def _wait_until(is_met: Callable[[], bool], condition: str) -> None:
    deadline = time.monotonic() + servers.LIMIT
    while not is_met():
        if time.monotonic() > deadline:
            raise CannotRun(f"timed out waiting until {condition}")
        time.sleep(0.2)
