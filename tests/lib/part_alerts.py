"""The suite that runs the alerts of examples/deploy through real outages. The suite `deploy` has their unit tests."""

import built
import downloads
import outages
from report import Part

PROMETHEUS = "prometheus=2.34.0"


def alerts(part: Part) -> None:
    """Prometheus with the shipped alerts, while OpenBao is unreachable, hung or sealed, or a credential has expired"""
    # It runs in this process, so that an interrupt also stops its servers.
    outages.run(part, built.program("secrets-api"), downloads.conda(PROMETHEUS) / "prometheus")
