"""The `kubernetes` suite. tests/deployment/kubernetes/README.md says what is real in it."""

import os
import sys
from pathlib import Path

import built
import downloads
from children import ROOT, CannotRun, run
from part_flow import with_hvac_and_fastapi
from report import Part

PACKAGES = ("kubernetes-server=1.34.3", "kubernetes-client=1.34.3", "kubernetes-helm=4.2.0", "etcd=3.4.16")
CHART_VERSION = "0.29.2"
ISOLATED = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "--map-root-user"]
# A probe that times out leaves an orphan, and its pod can't exit until PID 1 has reaped that. A shell does, but pytest doesn't.
INIT = ["sh", "-c", '"$@"; exit', "init"]


def kubernetes(part: Part) -> None:
    """docs/kubernetes.md on a real control plane with OpenBao's Helm chart; bad rollouts, logins and an API server outage"""
    if run([*ISOLATED, "true"], timeout=60, quiet=True)[0] != 0:
        raise CannotRun("unshare can't create namespaces: allow unprivileged user namespaces, or run as root")
    path = os.pathsep.join([*(str(downloads.conda(package)) for package in PACKAGES), os.environ["PATH"]])
    packages = with_hvac_and_fastapi()["PYTHONPATH"]
    env = {
        "PATH": path,
        "PYTHONPATH": f"{ROOT / 'tests' / 'lib'}:{packages}",
        "CRUDSERVICE_PACKAGES": packages,
        "SECRETS_API": str(built.program("secrets-api")),
        "SERVERS": str(ROOT / "tests" / "openbao" / ".servers"),
        "CHART": str(_chart(path)),
    }
    pytest = [sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "tests/deployment/kubernetes"]
    part.pytest("the page, and failures of its deployment", [*ISOLATED, *INIT, *pytest], env=env)


def _chart(path: str) -> Path:
    if given := os.environ.get("HELM_CHART"):
        return Path(given).resolve()
    pull = ["helm", "pull", "openbao", "--repo=https://openbao.github.io/openbao-helm", f"--version={CHART_VERSION}"]
    folder = downloads.cached(f"chart-{CHART_VERSION}", [], lambda work: downloads.retry(pull, {"PATH": path}, work))
    return folder / f"openbao-{CHART_VERSION}.tgz"
