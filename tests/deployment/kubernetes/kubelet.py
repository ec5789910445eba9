"""Runs the cluster's pods: starts each container, probes it, reports its status, and stops it when it is deleted."""

import functools
import os
import random
import signal
import subprocess
import threading
import time
from contextlib import suppress
from datetime import UTC, datetime
from urllib.request import ProxyHandler, build_opener

import network
from container import Container, in_container
from control_plane import ControlPlane, Object

INTERVAL = 0.5
VOLUME_INTERVAL = 5


class Kubelet:
    def __init__(self, api: ControlPlane) -> None:
        self.api = api
        self.network = network.Network()
        self.pods: list[Object] = []
        self.services: list[Object] = []
        self.stopped = threading.Event()
        self._known: set[str] = set()
        (api.folder / "nsswitch.conf").write_text("hosts: files\n")
        threading.Thread(target=self._watch, daemon=True).start()

    def _watch(self) -> None:
        while not self.stopped.wait(INTERVAL):
            # Pods keep running while the API server is down.
            with suppress(OSError):
                self.services = self.api.request("GET", "services")["items"]
                self.pods = self.api.request("GET", "pods")["items"]
            for service in self._new(self.services):
                for port in service["spec"]["ports"]:
                    target = functools.partial(self._backend, service, port["targetPort"])
                    network.forward(self.network.port(service["metadata"]["name"], port["port"]), target)
            for pod in self._new(self.pods):
                threading.Thread(target=_Pod(self, pod).run, daemon=True).start()

    def _new(self, objects: list[Object]) -> list[Object]:
        new = [it for it in objects if it["metadata"]["uid"] not in self._known]
        self._known.update(it["metadata"]["uid"] for it in new)
        return new

    def _backend(self, service: Object, port: int | str) -> int | None:
        if pods := network.backends(service, self.pods):
            pod = random.choice(pods)
            return self.network.port(pod["metadata"]["name"], network.container_port(pod, port))
        return None


class _Pod:
    def __init__(self, kubelet: Kubelet, pod: Object) -> None:
        self._kubelet, self._pod = kubelet, pod
        self._name = pod["metadata"]["name"]
        self._path = f"namespaces/{pod['metadata']['namespace']}/pods/{self._name}"
        self._container = Container(kubelet.api, kubelet.network, pod, kubelet.services)
        self._reported: tuple[str, bool] | None = None

    def run(self) -> None:
        # Only a pod on a node is deleted gracefully.
        binding = {"metadata": {"name": self._name}, "target": {"kind": "Node", "name": "test"}}
        self._kubelet.api.request("POST", f"{self._path}/binding", binding)
        process = self._start()
        if process:
            self._supervise(process)
            self._terminate(process)
        with suppress(OSError):
            self._report("Succeeded", is_ready=False)
            options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self._pod["metadata"]["uid"]}}
            self._kubelet.api.request("DELETE", self._path, options)

    def _wait(self) -> bool:
        """Waits for one interval, and returns `True` unless the pod is being deleted."""
        if self._kubelet.stopped.wait(INTERVAL):
            return False
        uid = self._pod["metadata"]["uid"]
        return any(it["metadata"]["uid"] == uid and "deletionTimestamp" not in it["metadata"] for it in self._kubelet.pods)

    def _start(self) -> subprocess.Popen[bytes] | None:
        while self._wait():
            self._update_hosts()
            try:
                return self._container.start()
            except OSError as error:
                (self._container.folder / "log").write_text(f"the pod can't start yet: {error}\n")
        return None

    def _supervise(self, process: subprocess.Popen[bytes]) -> None:
        """Reports the pod's status until it is deleted. A container that exits isn't restarted, so that tests notice."""
        probe = self._container.spec.get("readinessProbe")
        is_ready, probe_at, volumes_at = not probe, 0.0, 0.0
        while self._wait():
            now = time.monotonic()
            if probe and now >= probe_at:
                is_ready, probe_at = self._passes(probe), now + probe["periodSeconds"]
            with suppress(OSError):
                if process.poll() is None:
                    self._report("Running", is_ready=is_ready)
                elif self._pod["spec"]["restartPolicy"] == "Always":
                    self._report("Running", is_ready=False)
                else:
                    self._report("Failed" if process.returncode else "Succeeded", is_ready=False)
                self._update_hosts()
                if now >= volumes_at:
                    volumes_at = now + VOLUME_INTERVAL
                    self._container.update_volumes()

    def _passes(self, probe: Object) -> bool:
        try:
            if "exec" in probe:
                return self._execute(probe["exec"]["command"], probe["timeoutSeconds"]) == 0
            port = self._kubelet.network.port(self._name, network.container_port(self._pod, probe["httpGet"]["port"]))
            url = f"http://127.0.0.1:{port}{probe['httpGet']['path']}"
            build_opener(ProxyHandler({})).open(url, timeout=probe["timeoutSeconds"]).close()
        except (OSError, subprocess.TimeoutExpired):
            return False
        return True

    def _terminate(self, process: subprocess.Popen[bytes]) -> None:
        if process.poll() is not None:
            return
        grace = self._pod["spec"]["terminationGracePeriodSeconds"]
        deadline, pid = time.monotonic() + grace, self._container.state["pid"]
        hook = self._container.spec.get("lifecycle", {}).get("preStop", {})
        with suppress(ProcessLookupError, subprocess.TimeoutExpired):
            time.sleep(hook.get("sleep", {}).get("seconds", 0))
            if "exec" in hook:
                self._execute(hook["exec"]["command"], grace)
            os.kill(pid, signal.SIGTERM)
            process.wait(deadline - time.monotonic())
        if process.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        process.wait()

    def _execute(self, command: list[str], seconds: int) -> int:
        return subprocess.run(in_container(self._container.state, command), capture_output=True, timeout=seconds).returncode

    def _update_hosts(self) -> None:
        names = network.host_names(self._pod["metadata"]["namespace"], self._kubelet.pods, self._kubelet.services)
        file = self._container.folder / "hosts"
        known = file.read_text().split() if file.exists() else []
        # The file is mounted, so it can't be replaced. Appending never hides a name from a reader.
        with file.open("a") as hosts:
            hosts.writelines(f"127.0.0.1 {name}\n" for name in ["localhost", "issuer.internal", *names] if name not in known)

    def _report(self, phase: str, *, is_ready: bool) -> None:
        if self._reported != (phase, is_ready):
            now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
            ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}
            patch = {"metadata": {"uid": self._pod["metadata"]["uid"]}, "status": {"phase": phase, "conditions": [ready]}}
            self._kubelet.api.request("PATCH", f"{self._path}/status", patch)
            self._reported = (phase, is_ready)
