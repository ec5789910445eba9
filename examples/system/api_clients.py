"""Plain HTTP clients for the issuer and the Secrets API. They don't use baokit, and never retry."""

import json
import ssl
import uuid
from contextlib import closing
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlencode, urlsplit

from supervisor import Failure

# The clients that oidc-provider.mjs registers. Their tokens have the `tenant_id` acme and globex.
CLIENT_ID = "billing"
OTHER_TENANTS_CLIENT_ID = "globex-billing"
CLIENT_SECRETS = {CLIENT_ID: "billing-secret", OTHER_TENANTS_CLIENT_ID: "globex-billing-secret"}
ALL_SCOPES = "secrets.read secrets.rotate secrets.read_metadata"
# Longer than the services' VAULT_TIMEOUT.
TIMEOUT = 40


class Response(NamedTuple):
    status: int
    body: dict[str, Any]


class Http:
    def __init__(self, ca: Path) -> None:
        self.tls = ssl.create_default_context(cafile=ca)

    def send(self, url: str, headers: dict[str, str] | None = None, body: object = None) -> Response:
        """Sends a GET, or a POST if there is a body. A string is sent as a form, and anything else as JSON."""
        parts = urlsplit(url)
        connection = HTTPConnection(parts.netloc, timeout=TIMEOUT)
        if parts.scheme == "https":
            connection = HTTPSConnection(parts.netloc, timeout=TIMEOUT, context=self.tls)
        target, headers = f"{parts.path}?{parts.query}".rstrip("?"), headers or {}
        with closing(connection):
            if body is None:
                connection.request("GET", target, None, headers)
            elif isinstance(body, str):
                connection.request("POST", target, body, headers | {"Content-Type": "application/x-www-form-urlencoded"})
            else:
                connection.request("POST", target, json.dumps(body), headers | {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read().decode()
        is_json = text and "json" in response.getheader("Content-Type", "")
        return Response(response.status, json.loads(text) if is_json else {"text": text})

    def is_ok(self, url: str) -> bool:
        try:
            return self.send(url).status == 200
        except (OSError, HTTPException):
            return False


@dataclass
class Issuer:
    url: str
    http: Http

    def token(self, scope: str = ALL_SCOPES, client: str = CLIENT_ID) -> str:
        form = {"grant_type": "client_credentials", "client_id": client, "client_secret": CLIENT_SECRETS[client], "scope": scope}
        response = self.http.send(f"{self.url}/token", body=urlencode(form))
        if response.status != 200:
            raise Failure(f"the issuer responded with {response}")
        return str(response.body["access_token"])


class Call(NamedTuple):
    correlation_id: str
    endpoint: str
    uri: str
    token: str | None
    response: Response


@dataclass
class SecretsApi:
    """CRUDService or the Worker. It remembers its calls, for the comparison with the audit log."""

    name: str
    url: str
    http: Http
    calls: list[Call] = field(default_factory=list)

    def rotate(self, token: str | None, uri: str, value: object) -> Response:
        return self._call("rotate", token, uri, {"uri": uri, "value": value})

    def value(self, token: str | None, uri: str) -> Response:
        return self._call("value", token, uri)

    def versions(self, token: str | None, uri: str) -> Response:
        return self._call("versions", token, uri)

    def _call(self, endpoint: str, token: str | None, uri: str, body: object = None) -> Response:
        correlation_id = str(uuid.uuid4())
        headers = {"X-Correlation-Id": correlation_id} | ({"Authorization": f"Bearer {token}"} if token else {})
        query = "" if body else urlencode({"uri": uri})
        response = self.http.send(f"{self.url}/api/secrets/{endpoint}?{query}", headers, body)
        self.calls.append(Call(correlation_id, endpoint, uri, token, response))
        return response
