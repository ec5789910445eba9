"""Runs the table of tenants in docs/access.md against `secrets-api`, with tokens from a real Keycloak.

In the realm, ada belongs to acme (number 7), and gus to globex (number 8). Each optional scope of the client `portal` adds
one mapper, so a token's scopes select its claims.
"""

import base64
import functools
import json
import threading
import uuid
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlencode, urlsplit

import servers
from children import ROOT, CannotRun, server
from ports import free_port
from report import Part

REALM = ROOT / "tests" / "service" / "identity" / "keycloak.json"
URI = "openbao+kv2://secret/app#token"
VALUE = "acme-value"
# How long Keycloak may take to start while other suites are running, in seconds.
START_LIMIT = 300


class Token(NamedTuple):
    user: str
    scopes: str = ""
    audience: str = "shared-audience"


class Result(NamedTuple):
    status: int
    # The secret's value, or the response's `error`.
    text: str | None
    # From the audit event.
    caller_tenant: str | None = None


class Case(NamedTuple):
    name: str
    settings: dict[str, str]
    results: dict[Token, Result]


READ = Result(200, VALUE)
DENIED = Result(403, "access_denied")
WRONG_AUDIENCE = Result(403, "invalid_audience")
UNKNOWN = Result(403, "invalid_tenant")
GLOBEX = Result(403, "invalid_tenant", "globex")

ADA, GUS = Token("ada"), Token("gus")
ADA_STRING, GUS_STRING = Token("ada", "tenant-string"), Token("gus", "tenant-string")
ADA_NUMBER, GUS_NUMBER = Token("ada", "tenant-number"), Token("gus", "tenant-number")
ADA_LIST, GUS_LIST = Token("ada", "tenant-list"), Token("gus", "tenant-list")
ADA_OBJECT, GUS_OBJECT = Token("ada", "tenant-object"), Token("gus", "tenant-object")
ADA_ORGANIZATION, GUS_ORGANIZATION = Token("ada", "organization"), Token("gus", "organization")
ADA_EMPTY = Token("ada", "tenant-empty")

# The type of `tenant_id` in each token. Otherwise, a mapper that stopped working could go unnoticed.
CLAIM_TYPES: dict[Token, type] = {
    ADA: type(None),
    ADA_STRING: str,
    ADA_NUMBER: int,
    ADA_LIST: list,
    ADA_EMPTY: list,
    ADA_OBJECT: dict,
}
FOREIGN = {
    GUS_STRING: GLOBEX,
    GUS_NUMBER: Result(403, "invalid_tenant", "8"),
    GUS_LIST: Result(403, "invalid_tenant", "globex,initech"),
    GUS_OBJECT: GLOBEX,
    ADA_EMPTY: Result(403, "invalid_tenant", ""),
}


def _rules(*subjects: str) -> dict[str, str]:
    rules = [{"subject": it, "prefix": "openbao+kv2://secret/", "purposes": ["execute"]} for it in subjects]
    return {"SECRETS_POLICY": json.dumps(rules)}


def _cases(pdp: str) -> list[Case]:
    audience, open_service = {"SECRETS_AUDIENCE": "crud.secrets"}, {"SECRETS_API_REQUIRE_AUTH": "false"}
    both = _rules("ada", "gus")
    ada_for_acme, gus_for_acme = Token("ada", audience="acme-audience"), Token("gus", "tenant-string", "acme-audience")
    return [
        Case("row 1, a string, a list and an object", {}, {ADA_STRING: READ, ADA_LIST: READ, ADA_OBJECT: READ}),
        Case("row 1, a number", {"TENANT_ID": "7"}, {ADA_NUMBER: READ, GUS_NUMBER: FOREIGN[GUS_NUMBER]}),
        Case("row 1, the other checks decide", _rules("gus"), {ADA_STRING: DENIED}),
        Case("row 2", {}, FOREIGN),
        Case("row 2, whatever the rules", both, {GUS: READ} | FOREIGN),
        Case("row 2, whatever the PDP", {"PDP_URL": f"{pdp}/ada,gus"}, {GUS: READ} | FOREIGN),
        Case("row 2, whatever the audience", {"SECRETS_AUDIENCE": "secrets.acme"}, {gus_for_acme: GLOBEX}),
        Case("row 3, rules", _rules("ada"), {ADA: READ, GUS: DENIED}),
        Case("row 3, a PDP", {"PDP_URL": f"{pdp}/ada"}, {ADA: READ, GUS: DENIED}),
        Case("row 4, the default audience written out", audience, {ADA: READ} | FOREIGN),
        Case("row 4, the tenant's audience", {"SECRETS_AUDIENCE": "secrets.acme"}, {ada_for_acme: READ, ADA: WRONG_AUDIENCE}),
        Case("row 4, a listed client", {"SECRETS_CLIENTS": "portal"}, {Token("ada", audience=""): READ, GUS_STRING: GLOBEX}),
        Case("row 5", {}, {ADA: UNKNOWN, ADA_ORGANIZATION: UNKNOWN}),
        Case("row 5, without required authentication", open_service, {ADA: READ, GUS_STRING: GLOBEX}),
        Case(
            "SECRETS_TENANT_CLAIM=organization",
            {"SECRETS_TENANT_CLAIM": "organization"} | both | audience,
            {ADA_ORGANIZATION: READ, GUS_ORGANIZATION: GLOBEX, ADA_STRING: UNKNOWN, ADA: UNKNOWN},
        ),
        Case("SECRETS_TENANT_CLAIM=none", {"SECRETS_TENANT_CLAIM": "none"} | audience, {GUS_STRING: READ, ADA: READ}),
        Case("SECRETS_TENANT_CLAIM=none, and nothing else", {"SECRETS_TENANT_CLAIM": "none"}, {ADA_STRING: UNKNOWN}),
    ]


def check(part: Part, binary: Path, issuer_url: str, openbao: str) -> None:
    """Starts `binary` as acme's service for each case, and reads one secret with each of the case's tokens."""
    for token, expected_type in CLAIM_TYPES.items():
        payload = _access_token(issuer_url, token).split(".")[1]
        claim = json.loads(base64.urlsafe_b64decode(f"{payload}==")).get("tenant_id")
        title = f"the type of tenant_id with {token.scopes or 'no mapper'}"
        part.verdict(title, not isinstance(claim, expected_type) and f"the claim is {claim!r}")

    servers.request(f"{openbao}/v1/secret/data/app", {"data": {"token": VALUE}})
    common = {
        "OPENBAO_URL": openbao,
        "OPENBAO_TOKEN": "root",
        "TENANT_ID": "acme",
        "TENANT_ALLOWED_MOUNTS": "secret",
        "TENANT_SALT": "0123456789abcdef" * 2,
        "OIDC_ISSUER": issuer_url,
    }
    with _pdp() as pdp:
        for name, settings, results in _cases(pdp):
            address = f"127.0.0.1:{free_port()}"
            with server([binary], env=common | settings | {"BIND": address}) as (child, log):
                servers.wait_for(address, child, log)
                wrong = []
                for token, expected in results.items():
                    request_id = str(uuid.uuid4())
                    status, text = _read(address, _access_token(issuer_url, token), request_id)
                    event = json.loads(servers.wait_for(rf'({{"event":.*{request_id}.*}})\n', child, log, limit=30)[1])
                    if (actual := Result(status, text, _caller_tenant(event))) != expected:
                        wrong.append(f"{token}: expected {tuple(expected)}, got {tuple(actual)}")
                part.verdict(f"tenants: {name}", "; ".join(wrong))


def _caller_tenant(event: dict[str, Any]) -> str | None:
    """Returns the event's `caller_tenant` in sorted order, because Keycloak's order of an attribute's values varies."""
    return ",".join(sorted(event["caller_tenant"].split(","))) if "caller_tenant" in event else None


def _read(address: str, access_token: str, request_id: str) -> tuple[int, str | None]:
    headers = {"Authorization": f"Bearer {access_token}", "X-Correlation-Id": request_id}
    status, body = _send(f"http://{address}/api/secrets/value?{urlencode({'uri': URI})}", None, headers)
    return status, body.get("value", body.get("error"))


@contextmanager
def issuer(folder: Path) -> Iterator[str]:
    """Runs the Keycloak in `folder` with the tests' realm, and yields the issuer's URL."""
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    options = [f"--http-port={port}", "--http-host=127.0.0.1", "--db=dev-mem", "--cache=local"]
    env = {
        "KC_BOOTSTRAP_ADMIN_USERNAME": "admin",
        "KC_BOOTSTRAP_ADMIN_PASSWORD": "admin",
        # The optimizing JIT compiler costs more time than it saves here.
        "JAVA_OPTS_APPEND": "-XX:TieredStopAtLevel=1",
    }
    with server(["bash", folder / "bin" / "kc.sh", "start-dev", *options], env=env) as (child, log):
        servers.wait_for("Listening on", child, log, limit=START_LIMIT)
        # Keycloak listens before it has finished its bootstrap.
        servers.request(f"{url}/realms/master", token="")
        admin = _log_in(f"{url}/realms/master", client_id="admin-cli", username="admin", password="admin")
        headers = {"Authorization": f"Bearer {admin}", "Content-Type": "application/json"}
        status, body = _send(f"{url}/admin/realms", REALM.read_text(), headers)
        if status != 201:
            raise CannotRun(f"Keycloak refused the realm with status {status}: {body}")
        # Warm up the endpoints: the first request to each is slow, and the service times out after 5 s.
        for path in (".well-known/openid-configuration", "protocol/openid-connect/certs"):
            servers.request(f"{url}/realms/acme/{path}", token="")
        yield f"{url}/realms/acme"


@functools.cache
def _access_token(issuer_url: str, token: Token) -> str:
    client = {"client_id": "portal", "client_secret": "portal-secret"}
    scope = f"{token.scopes} {token.audience}".strip() or "secrets.read"
    return _log_in(issuer_url, **client, username=token.user, password=f"{token.user}-password", scope=scope)


def _log_in(realm_url: str, **form: str) -> str:
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    status, body = _send(f"{realm_url}/protocol/openid-connect/token", urlencode(form | {"grant_type": "password"}), headers)
    if status != 200:
        raise CannotRun(f"Keycloak refused the login of {form['username']} with status {status}: {body}")
    return str(body["access_token"])


def _send(url: str, body: str | None, headers: dict[str, str]) -> tuple[int, dict[str, Any]]:
    """Sends a GET, or a POST if there is a body. Returns the status and the JSON of any response."""
    parts = urlsplit(url)
    with closing(HTTPConnection(parts.netloc, timeout=120)) as connection:
        connection.request("GET" if body is None else "POST", f"{parts.path}?{parts.query}".rstrip("?"), body, headers)
        response = connection.getresponse()
        return response.status, json.loads(response.read() or "{}")


class _Pdp(BaseHTTPRequestHandler):
    """An AuthZEN PDP that permits the subjects in the first segment of its URL's path, such as `/ada,gus`."""

    def do_GET(self) -> None:
        self.send_error(404)

    def do_POST(self) -> None:
        question = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        body = json.dumps({"decision": question["subject"]["id"] in self.path.split("/")[1].split(",")}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def _pdp() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), _Pdp) as pdp:
        threading.Thread(target=pdp.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{pdp.server_port}"
        finally:
            pdp.shutdown()
