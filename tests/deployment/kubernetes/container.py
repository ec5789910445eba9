"""Runs a pod's container as a process, with the pod's variables and volumes."""

import base64
import json
import os
import re
import subprocess
import time
from pathlib import Path

import images
from control_plane import ControlPlane, Object
from network import Network

PATH = "/image:/usr/local/bin:/usr/bin:/bin"
TOKEN_REFRESH = 300


def in_container(state: Object, command: list[str]) -> list[str]:
    """Returns a command line that runs `command` in the container whose `state.json` is given."""
    variables = [f"{name}={value}" for name, value in state["env"].items()]
    return ["nsenter", f"--target={state['pid']}", "--mount", "--pid", "--root", "--wd", "env", "-i", *variables, *command]


class Container:
    def __init__(self, api: ControlPlane, network: Network, pod: Object, services: list[Object]) -> None:
        self._api, self._network, self._pod, self._services = api, network, pod, services
        self._name, self._namespace = pod["metadata"]["name"], pod["metadata"]["namespace"]
        (self.spec,) = pod["spec"]["containers"]
        self.folder = api.folder / "pods" / pod["metadata"]["uid"]
        self.folder.mkdir(parents=True, exist_ok=True)
        self._tokens: dict[str, tuple[str, float]] = {}
        self.state: Object = {}

    def start(self) -> subprocess.Popen[bytes]:
        """Starts the command as PID 1. Raises `OSError` if something that the pod needs doesn't exist yet."""
        image = images.find(self.spec["image"])
        env = self._environment(image.env)
        is_read_only = self.spec.get("securityContext", {}).get("readOnlyRootFilesystem")
        command: list[str | Path] = ["bwrap", "--unshare-pid", "--as-pid-1", "--proc", "/proc", "--dev", "/dev", "--dir", "/tmp"]
        for folder in ("/usr", "/bin", "/sbin", "/lib", "/lib64"):
            command += ["--ro-bind-try", folder, folder]
        command += ["--ro-bind", self.folder / "hosts", "/etc/hosts"]
        command += ["--ro-bind", self._api.folder / "nsswitch.conf", "/etc/nsswitch.conf"]
        command += ["--ro-bind", self._api.folder / "issuer.crt", "/etc/ssl/certs/ca-certificates.crt", *image.mounts]
        volumes = self.update_volumes()
        for mount in self.spec.get("volumeMounts", []):
            command += ["--ro-bind" if mount.get("readOnly") else "--bind", volumes[mount["name"]], mount["mountPath"]]
        command += ["--remount-ro", "/"] if is_read_only else []
        reader, writer = os.pipe()
        command += ["--info-fd", str(writer), "--", *self.spec.get("command", image.command), *self.spec.get("args", [])]
        with (self.folder / "log").open("ab") as log:
            process = subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log, pass_fds=[writer])
        os.close(writer)
        with open(reader) as info:
            pid = json.load(info)["child-pid"]
        ports = {it["containerPort"]: self._network.port(self._name, it["containerPort"]) for it in self.spec.get("ports", [])}
        self.state = {"pid": pid, "env": env, "ports": ports}
        _replace(self.folder / "state.json", json.dumps(self.state).encode())
        return process

    def update_volumes(self) -> dict[str, Path]:
        """Writes the current secrets, ConfigMaps and tokens to the volumes, and returns each volume's folder."""
        folders = {}
        for volume in self._pod["spec"].get("volumes", []):
            folder = self.folder / "volumes" / volume["name"]
            if claim := volume.get("persistentVolumeClaim"):
                metadata = self._get("persistentvolumeclaims", claim["claimName"])["metadata"]
                if "deletionTimestamp" in metadata and not self.state:
                    raise OSError(f"the claim {claim['claimName']} is being deleted")
                folder = self._api.folder / "claims" / metadata["uid"]
            folder.mkdir(parents=True, exist_ok=True)
            for source in volume.get("projected", {}).get("sources", [volume]):
                for name, content in self._files(source).items():
                    _replace(folder / name, content)
            folders[volume["name"]] = folder
        return folders

    def _files(self, source: Object) -> dict[str, bytes]:
        if token := source.get("serviceAccountToken"):
            return {token["path"]: self._token(token).encode()}
        if downward := source.get("downwardAPI"):
            return {it["path"]: self._field(it["fieldRef"]).encode() for it in downward["items"]}
        if reference := source.get("secret"):
            data = self._secret(reference.get("secretName") or reference["name"])
        elif reference := source.get("configMap"):
            entries = self._get("configmaps", reference["name"])["data"]
            data = {key: self._network.translate(text, self._name).encode() for key, text in entries.items()}
        else:
            return {}
        return {it["path"]: data[it["key"]] for it in reference["items"]} if "items" in reference else data

    def _token(self, source: Object) -> str:
        token, issued = self._tokens.get(source["path"], ("", 0))
        if not token or time.monotonic() > issued + TOKEN_REFRESH:
            pod = {"kind": "Pod", "apiVersion": "v1", "name": self._name, "uid": self._pod["metadata"]["uid"]}
            spec = {"boundObjectRef": pod, "audiences": [source["audience"]] if "audience" in source else []}
            account = f"namespaces/{self._namespace}/serviceaccounts/{self._pod['spec']['serviceAccountName']}"
            token = self._api.request("POST", f"{account}/token", {"spec": spec})["status"]["token"]
            self._tokens[source["path"]] = token, time.monotonic()
        return token

    def _environment(self, of_image: dict[str, str]) -> dict[str, str]:
        env = {"PATH": PATH, **of_image}
        for source in self.spec.get("envFrom", []):
            env |= self._get("configmaps", source["configMapRef"]["name"])["data"]
        for variable in self.spec.get("env", []):
            source = variable.get("valueFrom", {})
            if "fieldRef" in source:
                value = self._field(source["fieldRef"])
            elif key := source.get("secretKeyRef"):
                value = self._secret(key["name"])[key["key"]].decode()
            else:
                value = re.sub(r"\$\((\w+)\)", lambda found: env.get(found[1], found[0]), variable.get("value", ""))
            env[variable["name"]] = value
        return self._service_links() | {name: self._network.translate(value, self._name) for name, value in env.items()}

    def _service_links(self) -> dict[str, str]:
        """Returns the variables that the kubelet adds for services. Their names can collide with an application's."""
        links = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": "443"}
        for service in self._services if self._pod["spec"]["enableServiceLinks"] else []:
            if service["metadata"]["namespace"] == self._namespace and service["spec"]["clusterIP"] != "None":
                prefix, port = service["metadata"]["name"].upper().replace("-", "_"), service["spec"]["ports"][0]["port"]
                links[f"{prefix}_SERVICE_HOST"] = "127.0.0.1"
                links[f"{prefix}_SERVICE_PORT"] = str(port)
                links[f"{prefix}_PORT"] = f"tcp://127.0.0.1:{port}"
        return links

    def _field(self, reference: Object) -> str:
        fields = {"metadata.name": self._name, "metadata.namespace": self._namespace}
        return str((fields | {"status.hostIP": "127.0.0.1", "status.podIP": "127.0.0.1"})[reference["fieldPath"]])

    def _secret(self, name: str) -> dict[str, bytes]:
        return {key: base64.b64decode(value) for key, value in self._get("secrets", name)["data"].items()}

    def _get(self, kind: str, name: str) -> Object:
        return self._api.request("GET", f"namespaces/{self._namespace}/{kind}/{name}")


def _replace(file: Path, content: bytes) -> None:
    """Writes a file atomically if it has changed, as the kubelet does."""
    if not file.exists() or file.read_bytes() != content:
        new = file.with_name(f".{file.name}")
        new.write_bytes(content)
        new.replace(file)
