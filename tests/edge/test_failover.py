"""Kills the leader of a real cluster while every runtime writes, rotates and reads through HAProxy."""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import servers
from children import server
from conftest import RUNTIMES
from edge_runtime import Json, Runtime
from peers import cluster
from peers.programs import Server
from ports import free_port

KILLS = 6
WRITERS = 2
# Seconds until a killed node is restarted, and from then until the next kill.
DOWN, UP = 5, 3


@contextmanager
def without_tls(balancer: Server) -> Iterator[str]:
    """Yields the URL of a TCP tunnel to the balancer, because the runtimes don't trust the cluster's private CA."""
    address, config = f"127.0.0.1:{free_port()}", balancer.folder / "tunnel.cfg"
    config.write_text(f"""
listen tunnel
    mode tcp
    bind {address}
    timeout connect 5s
    timeout client 60s
    timeout server 60s
    server balancer {balancer.url.removeprefix("https://")} ssl verify required ca-file {balancer.ca}
""")
    with server(["haproxy", "-db", "-f", config]):
        servers.request(f"http://{address}/v1/sys/leader", token="")
        yield f"http://{address}"


def work(runtime: Runtime, env: Json, path: str, stopped: threading.Event) -> int:
    """Runs rounds until it is stopped, and returns their number. A doubled call would skip a version."""
    uri, rounds = f"openbao+kv2://secret/{path}#key", 0
    while not stopped.wait(0.05):
        rounds += 1
        changes = [{"op": op, "uri": uri, "value": f"{op}-{rounds}"} for op in ("write", "rotate")]
        written, rotated, read = results = runtime.run(env, *changes, {"op": "read", "uri": uri}, share="failover")
        assert (written.get("new_version"), rotated.get("new_version")) == (2 * rounds - 1, 2 * rounds), (path, results)
        assert read.get("value") == f"rotate-{rounds}", (path, results)
    return rounds


def test_no_call_fails_or_is_doubled() -> None:
    stopped = threading.Event()
    writers = {f"{name}/{number}": Runtime(name, url) for name, url in RUNTIMES.items() for number in range(WRITERS)}
    with cluster.running() as nodes, without_tls(nodes.with_role) as url, ThreadPoolExecutor(len(writers)) as threads:
        env = {**nodes.with_role.settings, "OPENBAO_URL": url, "TENANT_ALLOWED_MOUNTS": "secret"}
        tasks = {path: threads.submit(work, runtime, env, path, stopped) for path, runtime in writers.items()}
        try:
            for _ in range(KILLS):
                time.sleep(UP)
                nodes.kill_leader()
                time.sleep(DOWN)
                nodes.repair()
        finally:
            stopped.set()
        rounds = {path: task.result() for path, task in tasks.items()}
    print(f"rounds during {KILLS} kills: {rounds}")
    assert min(rounds.values()) >= KILLS
