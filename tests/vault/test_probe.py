"""The probe for the leader, a wrapped mount lookup, on three Vault nodes. tests/facts has OpenBao's responses."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from vault_cluster import Cluster
from vault_harness import wait_until

LOOKUP = "/v1/sys/internal/ui/mounts"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with ExitStack() as stack:
        started = Cluster(stack, tmp_path_factory.mktemp("cluster"))
        leader = started.leader()
        leader.call("POST", "sys/mounts/secret", type="kv-v2")
        leader.call("POST", "sys/mounts/hidden", type="kv-v2")
        leader.call("POST", "sys/policies/acl/narrow", policy='path "secret/data/a" { capabilities = ["read"] }')
        wait_until(lambda: leader.send("POST", "/v1/secret/data/a", {"data": {"a": 1}})[0] == 200)
        yield started


def narrow_token(cluster: Cluster, token_type: str = "service") -> str:
    """Creates a token that can only read one secret."""
    response = cluster.leader().call("POST", "auth/token/create", type=token_type, policies=["narrow"], no_default_policy=True)
    return str(response["auth"]["client_token"])


@pytest.mark.parametrize("token_type", ["service", "batch"])
def test_every_node_wraps_and_unwraps_without_the_default_policy(cluster: Cluster, token_type: str) -> None:
    token = narrow_token(cluster, token_type)
    for node in cluster.nodes:
        for target in (f"{LOOKUP}/secret", LOOKUP, "/v1/secret/data/a"):
            status, response = node.send("GET", target, token=token, wrap=True)
            assert status == 200, (target, response)
            status, response = node.send("POST", "/v1/sys/wrapping/unwrap", token=response["wrap_info"]["token"])
            assert status == 200 and response["data"], (target, response)


@pytest.mark.parametrize("mount", ["missing", "hidden"])
def test_every_node_denies_a_missing_or_hidden_mount(cluster: Cluster, mount: str) -> None:
    token = narrow_token(cluster)
    for node in cluster.nodes:
        status, response = node.send("GET", f"{LOOKUP}/{mount}", token=token, wrap=True)
        assert status == 403, response
        assert "preflight capability check returned 403" in response["errors"][0]
