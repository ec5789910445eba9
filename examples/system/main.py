"""Starts OpenBao behind Traefik, CRUDService and a Worker on loopback, and checks that they work together."""

import argparse
import shlex
import sys
import tempfile
import time
from contextlib import ExitStack
from http.client import HTTPException
from pathlib import Path

import build
import components
from api_clients import ALL_SCOPES, CLIENT_ID, CLIENT_SECRETS
from steps import KEY, SECRET, STEPS
from supervisor import Failure, Supervisor, exit_on_signals, ignore_signals

CALLS = """
The system is running. Try these in another terminal; a token is valid for five minutes.

  export CURL_CA_BUNDLE={ca} no_proxy=127.0.0.1
  TOKEN=$(curl -sS -u {client} {issuer}/token -d grant_type=client_credentials -d 'scope={scopes}' | cut -d'"' -f4)
  curl -sSw '\\n' {crudservice}/api/secrets/rotate -H "Authorization: Bearer $TOKEN" -H 'Content-Type: application/json' \\
    -d '{{"uri": "{key}", "value": {{"token": "new-value"}}}}'
  curl -sSw '\\n' -G {worker}/api/secrets/value -H "Authorization: Bearer $TOKEN" --data-urlencode 'uri={key}'
  curl -sSw '\\n' -G {crudservice}/api/secrets/versions -H "Authorization: Bearer $TOKEN" --data-urlencode 'uri={secret}'
  {ha_cluster} kill leader
  {ha_cluster} up
  grep -h SECRET_DENY {folder}/*.log

Ctrl-C stops everything, and deletes its data."""


def main() -> None:
    parser = argparse.ArgumentParser(prog="examples/system/run", description=__doc__)
    parser.add_argument("--keep", action="store_true", help="keep the system running, and print calls to try")
    parser.add_argument("--haproxy", action="store_true", help="use HAProxy even if Traefik is installed")
    options = parser.parse_args()
    exit_on_signals()

    uses_traefik = not options.haproxy and build.has_traefik()
    build.require_programs(uses_traefik)
    if not uses_traefik and not options.haproxy:
        print(f"Traefik 3.7 or later was not found, so this run uses HAProxy. For Traefik, {build.INSTALL_TRAEFIK}.")
    build.build()

    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="baokit-system-"))).resolve()
        supervisor = Supervisor(folder, cleanup)
        try:
            system = components.start(supervisor, uses_traefik)
            check(system)
            if options.keep:
                keep(system)
        except (Failure, OSError, HTTPException) as error:
            print(supervisor.log_excerpts(), file=sys.stderr)
            raise Failure(str(error)) from error
        finally:
            ignore_signals()
    print("All steps passed, and everything is stopped.")


def check(system: components.System) -> None:
    for number, step in enumerate(STEPS, 1):
        try:
            print(f"ok {number}     {step(system)}", flush=True)
        except (Failure, OSError, HTTPException) as error:
            raise Failure(f"step {number} failed: {error}") from error


def keep(system: components.System) -> None:
    print("start    the node that step 5 killed", flush=True)
    system.cluster.command("up")
    calls = CALLS.format(
        ca=shlex.quote(str(system.cluster.ca)),
        client=f"{CLIENT_ID}:{CLIENT_SECRETS[CLIENT_ID]}",
        issuer=system.issuer.url,
        scopes=ALL_SCOPES,
        crudservice=system.crudservice.url,
        worker=system.worker.url,
        key=KEY,
        secret=SECRET,
        ha_cluster=shlex.join([str(build.HA_CLUSTER), "--dir", str(system.cluster.folder)]),
        folder=shlex.quote(str(system.supervisor.folder)),
    )
    print(calls, flush=True)
    while True:
        system.supervisor.require_running()
        time.sleep(1)


if __name__ == "__main__":
    try:
        main()
    except Failure as failure:
        sys.exit(f"error: {failure}")
