"""The decisions that depend on HTTP headers or on a host's start, which Python's classes don't make."""

import asyncio
import base64
import hashlib
import re
import time
from pathlib import Path
from urllib.parse import quote

import httpx2
import pytest
from entry_points import LIMIT, PUBLIC_URL, Call, EntryPoints, Env, send
from identity import IdentityServer, Json, SigningKey, encode

from baokit.asgi import SecretsApi

HOSTS = ["binary", "javascript", "asgi"]
XFCC = "X-Forwarded-Client-Cert"
BEHIND_PROXY = {"FORWARDED_CLIENT_CERT_HEADER": XFCC, "TRUSTED_PROXY_CIDRS": "127.0.0.1/32"}
# The service only hashes a certificate, so any DER sequence will do.
CERTIFICATE = bytes.fromhex("30020500")
PEM = quote(f"-----BEGIN CERTIFICATE-----\n{base64.b64encode(CERTIFICATE).decode()}\n-----END CERTIFICATE-----\n")
HASH = f"Hash={hashlib.sha256(CERTIFICATE).hexdigest()}"
REFUSED = "INVALID_REQUEST"
CERTIFICATE_DECISIONS = {
    PEM: "acme",
    f"{PEM},{PEM}": "acme",
    HASH: "acme",
    rf'{HASH};Subject="CN=ada,O=Acme\, Inc."': "acme",
    rf'{HASH};Subject="CN=\"ada, O=Acme, Inc.";URI=': "acme",
    f"{PEM}, {PEM}": REFUSED,
    f"{HASH}, {PEM}": REFUSED,
    f"{PEM}, {HASH}": REFUSED,
    f'{HASH};Subject="Acme, Inc.", {PEM}': REFUSED,
    f'{HASH};Subject="open, {PEM}': REFUSED,
    f'{PEM}, {HASH};Subject="open': REFUSED,
    rf'{HASH};Subject="open\", {PEM}': REFUSED,
    f'{HASH};Subject="open, Cert="{PEM}"': REFUSED,
    f'{HASH};Subject="open, {HASH};Subject="CN=ada"': REFUSED,
}


@pytest.fixture
def env(clients: dict[str, Env], checks: Env) -> Env:
    return clients["acme"] | checks | {"SECRETS_PUBLIC_URL": PUBLIC_URL}


def bound_claims(identity: IdentityServer) -> Json:
    """Returns the claims of a token that is bound to `CERTIFICATE`."""
    return identity.claims("ada", cnf={"x5t#S256": encode(hashlib.sha256(CERTIFICATE).digest())})


def signed_call(identity: IdentityServer, key: SigningKey) -> Call:
    """Returns a call whose DPoP proof is signed now, and is the same each time that it is sent."""
    return Call(None, headers=Call(identity.claims("ada"), key=key).request(identity)["headers"])


@pytest.mark.parametrize("host", HOSTS)
def test_forwarded_certificate(host: str, entry_points: EntryPoints, env: Env, identity: IdentityServer) -> None:
    run = getattr(entry_points, host)(env | BEHIND_PROXY)
    results = {value: run(Call(bound_claims(identity), headers={XFCC: value}))[0] for value in CERTIFICATE_DECISIONS}
    assert results == CERTIFICATE_DECISIONS


def test_repeated_certificate_header_blames_the_proxy(entry_points: EntryPoints, env: Env, identity: IdentityServer) -> None:
    request = Call(bound_claims(identity)).request(identity, entry_points.serve(env | BEHIND_PROXY))
    request["headers"] = [*request["headers"].items(), (XFCC, HASH), (XFCC, PEM)]
    response = httpx2.request(**request, timeout=LIMIT, trust_env=False)
    assert response.json()["code"] == REFUSED
    assert "the proxy must be configured to replace it" in response.text


def test_first_proof_is_accepted_if_signed_after_the_start(entry_points: EntryPoints, env: Env, identity: IdentityServer) -> None:
    before_start = signed_call(identity, SigningKey(clock_offset=-1))
    hosts = {host: getattr(entry_points, host)(env) for host in HOSTS}
    after_start = signed_call(identity, SigningKey())
    time.sleep(1)
    for host, run in hosts.items():
        assert [run(after_start)[0], run(before_start)[0]] == ["acme", "DPOP_PROOF_REPLAYED"], host


def test_proof_from_before_the_start_names_that_cause(env: Env, identity: IdentityServer) -> None:
    request = signed_call(identity, SigningKey(clock_offset=-1)).request(identity)
    response = asyncio.run(send(SecretsApi.from_env(env), request))
    assert "issued before the service started" in str(response)


@pytest.mark.parametrize("host", [*HOSTS, "javascript_per_request"])
def test_postdated_proof_is_accepted_once(host: str, entry_points: EntryPoints, env: Env, identity: IdentityServer) -> None:
    run = getattr(entry_points, host)(env)
    call = signed_call(identity, SigningKey(clock_offset=30))
    assert [run(call)[0] for _ in range(3)] == ["acme", "DPOP_PROOF_REPLAYED", "DPOP_PROOF_REPLAYED"]


def binary_settings() -> set[str]:
    page = (Path(__file__).parents[2] / "docs" / "secrets-api-settings.md").read_text()
    table = page.partition("<!-- table: secrets-api -->")[2].partition("<!-- end of table -->")[0]
    return set(re.findall(r"### `(\w+)`", table))


def check_warnings(log: str, audit: str, cache: str) -> None:
    """Checks the log of a host that had every setting of the binary set to `canary`."""
    warnings = dict(re.findall(r"(\w+) is a setting of the secrets-api binary(.*)", log))
    assert set(warnings) == {"AUDIT_FILE", "CACHE_STALE_IF_ERROR", "TLS_CLIENT_CA"}
    assert audit in warnings["AUDIT_FILE"]
    assert cache in warnings["CACHE_STALE_IF_ERROR"]
    assert "canary" not in log


@pytest.mark.parametrize(("host", "audit", "cache"), [
    ("asgi", "baokit.audit", "cache_stale_if_error"),
    ("javascript", "new SecretsApi({ audit })", "run the binary"),
])
def test_settings_of_the_binary_cause_warnings(
    host: str, audit: str, cache: str, entry_points: EntryPoints, env: Env, identity: IdentityServer,
    caplog: pytest.LogCaptureFixture, capfd: pytest.CaptureFixture[str],
) -> None:
    run = getattr(entry_points, host)(env | dict.fromkeys(binary_settings(), "canary"))
    log = caplog.text
    assert run(Call(identity.claims("ada")))[0] == "acme"
    check_warnings(log + capfd.readouterr().err, audit, cache)


def test_binary_does_not_warn_of_its_own_settings(entry_points: EntryPoints, env: Env, tmp_path: Path) -> None:
    entry_points.serve(env | {"CACHE_STALE_IF_ERROR": "60"})
    (log,) = tmp_path.iterdir()
    assert "is a setting of" not in log.read_text()
