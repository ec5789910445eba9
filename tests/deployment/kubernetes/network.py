"""Gives each pod and service its own ports on 127.0.0.1, and forwards a service's connections to its pods."""

import itertools
import re
import socket
import threading
from collections.abc import Callable
from contextlib import suppress

from control_plane import Object

ADDRESS = re.compile(r"(\[::\]|[a-z0-9.-]+):(\d{4})\b")
OWN_HOSTS = ("[::]", "0.0.0.0", "127.0.0.1", "localhost")


class Network:
    def __init__(self) -> None:
        self._ports: dict[tuple[str, int], int] = {}
        self._free = itertools.count(20_000)

    def port(self, owner: str, port: int) -> int:
        """Returns the port that stands for `port` of a pod or a service."""
        return self._ports.setdefault((owner, port), next(self._free))

    def translate(self, text: str, pod: str) -> str:
        """Replaces the ports of all addresses in a pod's configuration. Names stay, so that TLS verifies them."""

        def replace(found: re.Match[str]) -> str:
            host, port = found[1], int(found[2])
            if host in OWN_HOSTS:
                return f"127.0.0.1:{self.port(pod, port)}"
            return f"{host}:{self.port(host.partition('.')[0], port)}"

        return ADDRESS.sub(replace, text)


def host_names(namespace: str, pods: list[Object], services: list[Object]) -> list[str]:
    """Returns the names that the cluster's DNS resolves for a pod in `namespace`."""
    records = [(it["metadata"]["name"], it["metadata"]["namespace"]) for it in services]
    named_pods = [it for it in pods if "subdomain" in it["spec"]]
    records += [(f"{it['spec']['hostname']}.{it['spec']['subdomain']}", it["metadata"]["namespace"]) for it in named_pods]
    names = [name for name, of in records if of == namespace]
    return names + [f"{name}.{of}{suffix}" for name, of in records for suffix in ("", ".svc", ".svc.cluster.local")]


def container_port(pod: Object, port: int | str) -> int:
    """Resolves a port's name to its number."""
    named = {it["name"]: it["containerPort"] for it in pod["spec"]["containers"][0].get("ports", [])}
    return int(named.get(port, port))


def backends(service: Object, pods: list[Object]) -> list[Object]:
    """Returns the ready pods that a service selects."""
    namespace, selector = service["metadata"]["namespace"], service["spec"].get("selector", {})

    def is_backend(pod: Object) -> bool:
        metadata = pod["metadata"]
        is_selected = metadata["namespace"] == namespace and selector.items() <= metadata["labels"].items()
        is_ready = any(it["type"] == "Ready" and it["status"] == "True" for it in pod["status"].get("conditions", []))
        return is_selected and is_ready and "deletionTimestamp" not in metadata

    return [pod for pod in pods if selector and is_backend(pod)]


def forward(port: int, target: Callable[[], int | None]) -> None:
    """Forwards each connection to the port that `target` returns, in the background."""
    listener = socket.create_server(("127.0.0.1", port))

    def accept() -> None:
        while True:
            threading.Thread(target=_relay, args=(listener.accept()[0], target()), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()


def _relay(client: socket.socket, port: int | None) -> None:
    with client, suppress(OSError):
        if port is None:
            return
        with socket.create_connection(("127.0.0.1", port)) as server:
            upload = threading.Thread(target=_copy, args=(client, server), daemon=True)
            upload.start()
            _copy(server, client)
            upload.join()


def _copy(source: socket.socket, sink: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(65_536):
            sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_WR)
