"""The suite that runs the alerts of examples/deploy through real outages. The suite `deploy` has their unit tests."""

import sys

import built
import downloads
from children import ROOT
from report import Part

PROMETHEUS = "prometheus=2.34.0"
FOLDER = ROOT / "tests" / "deployment" / "alerts"


def alerts(part: Part) -> None:
    """Prometheus with the shipped alerts, while OpenBao is unreachable, hung or sealed, or a credential has expired"""
    # It runs in this process, so that an interrupt also stops its servers.
    sys.path.append(str(FOLDER))
    import outages

    outages.run(part, built.program("secrets-api"), downloads.conda(PROMETHEUS) / "prometheus")
