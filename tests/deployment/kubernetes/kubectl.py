#!/usr/bin/env python3
"""Implements `kubectl exec`, `logs` and `port-forward` for kubelet.py. Passes other commands to the real kubectl."""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

import network
from container import in_container
from control_plane import Object


def main(arguments: list[str]) -> None:
    scope = arguments[:2] if arguments[0] == "-n" else []
    command, *rest = arguments[len(scope) :]
    if command == "exec":
        separator = rest.index("--")
        if "-i" not in rest[:separator]:
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        line = in_container(_state(_get(scope, "pod", rest[separator - 1])), rest[separator + 1 :])
        os.execvp(line[0], line)
    elif command == "logs":
        sys.stdout.write((_folder(_get(scope, "pod", rest[0])) / "log").read_text())
    elif command == "port-forward":
        _port_forward(scope, rest[0], int(rest[1]))
    else:
        os.execv(os.environ["KUBECTL"], ["kubectl", *arguments])


def _port_forward(scope: list[str], name: str, port: int) -> None:
    """Forwards a port to one pod of a service, until that pod stops."""
    service = _get(scope, name)
    pods = network.backends(service, _get(scope, "pods")["items"])
    if not pods:
        sys.exit(f"{name} has no ready pod")
    target = next(it["targetPort"] for it in service["spec"]["ports"] if it["port"] == port)
    state = _state(pods[0])
    network.forward(port, lambda: int(state["ports"][str(network.container_port(pods[0], target))]))
    while Path("/proc", str(state["pid"])).exists():
        time.sleep(0.2)


def _get(scope: list[str], *what: str) -> Object:
    result = subprocess.run([os.environ["KUBECTL"], *scope, "get", *what, "-o", "json"], stdout=subprocess.PIPE)
    if result.returncode:
        sys.exit(result.returncode)
    return dict(json.loads(result.stdout))


def _folder(pod: Object) -> Path:
    return Path(os.environ["PODS"], pod["metadata"]["uid"])


def _state(pod: Object) -> Object:
    file = _folder(pod) / "state.json"
    if not file.exists():
        sys.exit(f"the pod {pod['metadata']['name']} hasn't started")
    return dict(json.loads(file.read_text()))


if __name__ == "__main__":
    main(sys.argv[1:])
