"""The part service: policy enforcement and the Secrets API, with real curl, a real OpenBao and a real PDP."""

import shlex
import sys

import built
import tools
from children import ROOT
from part_flow import with_hvac_and_fastapi


def service(part):
    """policy enforcement and the Secrets API with curl, Cerbos, Envoy and a real OpenBao"""
    envoy = tools.python_packages(ROOT / "tests" / "deployment" / "proxies" / "requirements.txt") / "envoy" / "_bin" / "envoy"
    with_pdp = {"CERBOS": str(tools.cerbos()), "ENVOY": str(envoy)}
    # They have parts of their own.
    others = ["--skip=opa", "--skip=identity_provider", "--skip=old_service"]
    built.test(part, "secrets-api".__eq__, "--include-ignored", *others, env=with_pdp)
    # The guide's calls on examples/crudservice, with the same issuer and PDPs.
    path = f"PYTHONPATH={with_hvac_and_fastapi()['PYTHONPATH']}"
    program = shlex.join(["env", path, sys.executable, str(ROOT / "examples" / "crudservice" / "app.py")])
    built.test(part, "secrets-api".__eq__, "--include-ignored", *others, "they_work", env={**with_pdp, "SECRETS_API": program})


def opa(part):
    """the guide's calls with OPA as the PDP; it is compiled first, for some minutes"""
    built.test(part, "secrets-api".__eq__, "--ignored", "opa", env={"OPA": str(tools.opa())})
