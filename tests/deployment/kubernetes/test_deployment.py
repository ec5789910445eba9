"""What the page has deployed, and how it fails."""

import json
import os
import subprocess
import time
from collections.abc import Iterator

import pytest
from conftest import Deployment
from control_plane import until

import baokit

URI = "openbao+kv2://secret/app/api#token"
AS_ROOT = "export BAO_ADDR=https://127.0.0.1:8200 BAO_CACERT=ca.crt BAO_TOKEN=$(jq -r .root_token init.json)\n"
ROLE = "bound_service_account_names=secrets-api bound_service_account_namespaces=openbao audience=openbao token_policies=app"


def call(deployment: Deployment, service: str, path: str) -> str:
    port = deployment.kubelet.network.port(service, 8000)
    curl = f'curl -sS -G -H "Authorization: Bearer $TOKEN" --data-urlencode "uri={URI}"'
    return deployment.output(f"{curl} http://127.0.0.1:{port}{path}")


@pytest.fixture(scope="module")
def leader(deployment: Deployment) -> Iterator[None]:
    """Forwards port 8200 to the leader."""
    forward = "until kubectl port-forward service/openbao-active 8200; do sleep 1; done"
    with subprocess.Popen(["timeout", "900", "bash", "-c", forward], env=deployment.env) as process:
        until("the leader responds", lambda: deployment.shell(f"{AS_ROOT}bao token lookup").returncode == 0)
        yield
        process.terminate()


def client(deployment: Deployment, token_command: str, **settings: object) -> baokit.Client:
    file = deployment.home / "jwt"
    file.write_text(deployment.output(token_command))
    defaults = {"auth_method": "kubernetes", "auth_role": "secrets-api", "token_file": str(file), "allowed_mounts": ["secret"]}
    return baokit.Client(url="https://127.0.0.1:8200", ca_path=str(deployment.home / "ca.crt"), **defaults | settings)


def test_page_ends_with_the_three_calls(deployment: Deployment) -> None:
    calls = deployment.page_output.read_text().rpartition("== Rotate and read a secret")[2]
    assert '"new_version":1' in calls and '"value":"new-value"' in calls and '"current_version":1' in calls


def test_no_pod_violates_pod_security(deployment: Deployment) -> None:
    assert "PodSecurity" not in deployment.page_output.read_text()


def test_secrets_api_serves_the_same_secret(deployment: Deployment) -> None:
    assert json.loads(call(deployment, "secrets-api", "/api/secrets/value"))["value"] == "new-value"


def test_every_node_is_upgraded_and_serves_metrics(deployment: Deployment) -> None:
    for pod in ("openbao-0", "openbao-1", "openbao-2"):
        assert json.loads(deployment.output(f"kubectl exec {pod} -- bao status -format=json"))["version"] == "2.7.2"
        url = f"https://localhost:{deployment.kubelet.network.port(pod, 9101)}/v1/sys/metrics?format=prometheus"
        assert "vault_core_unsealed" in deployment.output(f"curl -fsS --cacert ca.crt '{url}'")


def test_ingress_leads_to_the_leader(deployment: Deployment) -> None:
    ingress = json.loads(deployment.output("kubectl get ingress openbao -o json"))
    assert ingress["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"] == "openbao-active"


def test_monitoring_values_render(deployment: Deployment) -> None:
    rendered = deployment.output(f"helm template openbao {os.environ['CHART']} -f openbao-values.yaml -f openbao-monitoring.yaml")
    assert rendered.count("kind: PodMonitor") == 2


def test_snapshot_agent_deletes_nothing(deployment: Deployment) -> None:
    # The agent's script deletes old objects unless this variable is empty. The chart's default is 14.
    settings = json.loads(deployment.output("kubectl get configmap openbao-snapshot -o json"))["data"]
    assert settings["S3_EXPIRE_DAYS"] == ""


def test_pods_leave_only_short_lived_tokens(deployment: Deployment, leader: None) -> None:
    accessors = "bao list -format=json auth/token/accessors | jq -r '.[]'"
    lookups = deployment.output(f"{AS_ROOT}{accessors} | xargs -n1 bao token lookup -format=json -accessor -- | jq -s")
    ttls = [it["data"]["creation_ttl"] for it in json.loads(lookups) if it["data"]["path"] == "auth/kubernetes/login"]
    assert len(ttls) >= 4 and set(ttls) == {20 * 60}


@pytest.mark.parametrize(("namespace", "name"), [("openbao", "secrets-api"), ("apps", "crudservice")])
def test_rollout_with_a_misspelt_role_keeps_the_good_pods(deployment: Deployment, namespace: str, name: str) -> None:
    kubectl = f"kubectl -n {namespace}"

    def pods() -> set[str]:
        return set(deployment.output(f"{kubectl} get pods -l app.kubernetes.io/name={name} -o name").split())

    good = pods()
    deployment.output(f"{kubectl} set env deployment/{name} OPENBAO_AUTH_ROLE=misspelt")
    until("the new pod exists", lambda: pods() - good)
    new = min(pods() - good).removeprefix("pod/")
    until("its log names the cause", lambda: "has no role of that name" in deployment.shell(f"{kubectl} logs {new}").stdout)
    assert "timed out" in deployment.shell(f"{kubectl} rollout status --timeout=8s deployment/{name}").stderr
    assert pods() >= good
    assert "new-value" in call(deployment, name, "/api/secrets/value")
    deployment.output(f"{kubectl} rollout undo deployment/{name}")


@pytest.mark.parametrize(
    ("setup", "token", "settings", "cause"),
    [
        ("true", "default --audience openbao", {}, "bound_service_account_names"),
        ("kubectl -n apps create sa secrets-api", "-n apps secrets-api --audience openbao", {}, "the pod's namespace"),
        ("true", "secrets-api", {}, "check its audience"),
        ("true", "secrets-api --audience openbao", {"auth_role": "misspelt"}, "has no role of that name"),
        (
            f"bao write auth/kubernetes/role/elsewhere {ROLE} token_bound_cidrs=192.0.2.0/24",
            "secrets-api --audience openbao",
            {"auth_role": "elsewhere"},
            "source address",
        ),
        (
            f"bao auth enable -path=new kubernetes; bao write auth/new/role/secrets-api {ROLE}",
            "secrets-api --audience openbao",
            {"auth_mount": "new"},
            "isn't configured",
        ),
    ],
)
def test_rejected_login_names_its_cause(
    deployment: Deployment, leader: None, setup: str, token: str, settings: dict[str, str], cause: str
) -> None:
    deployment.output(AS_ROOT + setup)
    with client(deployment, f"kubectl create token {token}", **settings) as bao:
        # The second call fails during the pause after the first.
        for _ in range(2):
            with pytest.raises(baokit.BaokitError, match=f"AUTHENTICATION_FAILED.*{cause}"):
                bao.read(URI)


def test_api_server_outage_is_a_denial_once_the_token_expires(deployment: Deployment, leader: None) -> None:
    deployment.output(f"{AS_ROOT}bao write auth/kubernetes/role/short {ROLE} token_ttl=15s")
    settings = {"auth_role": "short", "cache_ttl": 1, "cache_stale_if_error": 600}
    with client(deployment, "kubectl create token secrets-api --audience openbao", **settings) as bao:
        bao.read(URI)
        logged_in = time.monotonic()
        deployment.api.stop_api_server()
        causes = "can't reach the API server, or the pod or its service account was deleted"
        with pytest.raises(baokit.BaokitError, match=causes):
            for _ in range(60):
                time.sleep(0.5)
                bao.read(URI)
        assert time.monotonic() - logged_in > 12, "a failed renewal must not cost the rest of the token's life"
        assert "new-value" in call(deployment, "crudservice", "/api/secrets/value")

        deployment.api.start_api_server()

        def reads_again() -> bool:
            try:
                return bao.read(URI).expose() == "new-value"
            except baokit.BaokitError:
                return False

        until("the client logs in again", reads_again)
