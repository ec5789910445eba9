"""The hosts, and the cluster that docs/production.md installs on them. All tests share them."""

import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import lab_hosts
import lab_share
import pytest
from lab_hosts import BootError, Host
from lab_operator import Operator

# Two upgrades follow.
FIRST_VERSION = "2.6.1"


@pytest.fixture(scope="session")
def share() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name, "share")
        lab_share.create(folder)
        lab_share.publish(folder, FIRST_VERSION)
        yield folder


@pytest.fixture(scope="session")
def hosts(share: Path) -> Iterator[dict[str, Host]]:
    lab_hosts.create_network()
    created = {}
    for name in lab_hosts.NAMES:
        image = os.environ["LAB_NODE_IMAGE" if name.startswith("openbao-") else "LAB_IMAGE"]
        created[name] = Host(name, Path(image), share.parent / name, share)
    first, *others = created.values()
    try:
        first.boot()
    except BootError as error:
        pytest.skip(f"hosts can't boot here: {error}")
    for host in others:
        host.boot()
    yield created
    for host in created.values():
        host.halt()


@pytest.fixture(scope="session")
def operator(hosts: dict[str, Host]) -> Operator:
    """Has installed the nodes 1, 2 and 3, the load balancer and the role `app`."""
    shell = Operator(hosts["operator"])
    shell.follow("cp -r examples/deploy", "node 1; node 2; node 3", "-key-shares=5")
    # Promote new nodes to voters sooner.
    shell.run("bao operator raft autopilot set-config -server-stabilization-time=2s")
    shell.follow("bao policy write app", "restart haproxy", "cat > app.env")
    return shell
