"""Revokes new tokens through a standby that hasn't applied their creation yet, on a real cluster."""

import sys
from collections.abc import Callable
from contextlib import ExitStack

from raft_cluster import Cluster

from baokit import Client

TOKENS = 36
# With this setting, a standby of 2.7 rejects such a token with a 403, as it does a revoked one.
SETTINGS = "disable_ssct_tokens = false\n"


def with_token(url: str, token: str) -> Client:
    return Client.from_env({"OPENBAO_URL": url, "OPENBAO_TOKEN": token, "TENANT_ALLOWED_MOUNTS": "secret"})


def with_function(url: str, token: str) -> Client:
    return Client.from_env({"OPENBAO_URL": url, "TENANT_ALLOWED_MOUNTS": "secret"}, token=lambda: token)


def count_survivors(cluster: Cluster, connect: Callable[[str, str], Client]) -> int:
    """Returns how many tokens are still valid after `revoke_self` has succeeded."""
    standby = next(node for node in cluster.nodes if node is not cluster.leader())
    accessors = set()
    for _ in range(TOKENS):
        auth = cluster.request("auth/token/create", {"policies": ["default"]})["auth"]
        accessors.add(auth["accessor"])
        connect(standby.url, auth["client_token"]).revoke_self()
    valid = cluster.request("auth/token/accessors?list=true")["data"]["keys"]
    # Revoking a token again must succeed too.
    connect(standby.url, auth["client_token"]).revoke_self()
    return len(accessors.intersection(valid))


def main() -> int:
    with ExitStack() as stack:
        cluster = Cluster(stack, has_balancer=True, settings=SETTINGS)
        survivors = {connect.__name__: count_survivors(cluster, connect) for connect in [with_token, with_function]}
    for name, count in survivors.items():
        print(f"{name}: {count} of {TOKENS} tokens are still valid")
    return int(any(survivors.values()))


if __name__ == "__main__":
    sys.exit(main())
