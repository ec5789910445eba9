"""Runs the Secrets API on a real OpenBao, breaks it, and turns its metrics into cases for the alert rules."""

import json
import re
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import ProxyHandler, build_opener

import built
from alert_cases import Case, samples, scraped
from servers import listening, real_server, request

MINUTES = 15
BACKGROUND_FAILURES = re.compile(r'^baokit_operation_errors_total{.*"keep_token_alive".*} (\d+)$', re.MULTILINE)
READ = f"/api/secrets/value?uri={quote('openbao+kv2://secret/app', safe='')}"
MISTAKES = [f"{READ}-missing", READ.replace("secret%2Fapp", "secret%2F..%2Fapp"), f"/api/secrets?{READ.partition('?')[2]}"]


def cases() -> list[Case]:
    with real_server() as url:
        request(f"{url}/v1/secret/data/app", {"data": {"a": "1"}})
        expired = {"OPENBAO_URL": url, **_expired_app_role(url)}
        with _service({"OPENBAO_URL": url, "OPENBAO_TOKEN": "root"}) as api:
            healthy = _scrapes(api, lambda: [_get(api + path) for path in (READ, *MISTAKES)])
        with _service(expired) as api:
            rejected = _scrapes(api, lambda: _get(api + READ))
        idle = _without_traffic(expired)
        # The server speaks plain HTTP.
        no_tls = _without_traffic(expired | {"OPENBAO_URL": url.replace("http:", "https:"), "OPENBAO_TIMEOUT": "1"})
    return [
        scraped("callers make mistakes", healthy),
        scraped("the secret ID has expired", rejected, "SecretsApiErrors", "BaokitLoginFails"),
        scraped("the secret ID has expired, and no request arrives", idle, "BaokitLoginFails"),
        scraped("TLS fails, and no request arrives", no_tls, "BaokitLoginFails"),
        scraped("the service is overloaded", _overload(), "SecretsApiErrors"),
    ]


def _overload() -> list[str]:
    """Occupies the service's only slot with a request to a server that never responds."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        env = {"OPENBAO_URL": f"http://127.0.0.1:{silent.getsockname()[1]}", "OPENBAO_TOKEN": "unused"}
        with _service(env | {"MAX_CONCURRENT_REQUESTS": "1"}) as api:
            with socket.create_connection(("127.0.0.1", int(api.rpartition(":")[2]))) as caller:
                caller.sendall(f"GET {READ} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
                silent.settimeout(60)
                with silent.accept()[0]:
                    return _scrapes(api, lambda: _get(api + READ))


def _expired_app_role(url: str) -> dict[str, str]:
    role = f"{url}/v1/auth/approle/role/app"
    request(f"{url}/v1/sys/auth/approle", {"type": "approle"})
    request(role, {"secret_id_ttl": 1})
    secret_id = json.loads(request(f"{role}/secret-id", {"metadata": "{}"}))["data"]["secret_id"]
    time.sleep(2)
    return {"OPENBAO_ROLE_ID": json.loads(request(f"{role}/role-id"))["data"]["role_id"], "OPENBAO_SECRET_ID": secret_id}


def _without_traffic(env: dict[str, str]) -> list[str]:
    """Scrapes a service after two failures of its background login, and lets each minute repeat their difference."""
    scrapes: dict[str, str] = {}
    with _service(env | {"OPENBAO_KEEP_TOKEN_ALIVE": "true"}) as api:
        deadline = time.monotonic() + 120
        while len(scrapes) < 2 and time.monotonic() < deadline:
            scrape = _get(f"{api}/metrics")
            if count := BACKGROUND_FAILURES.search(scrape):
                scrapes.setdefault(count[1], scrape)
            time.sleep(0.1)
    first, second = map(samples, scrapes.values())

    def after(minutes: int, series: str) -> float:
        start = float(first[series])
        return start + minutes * (float(second[series]) - start)

    return ["\n".join(f"{series} {after(minutes, series):f}" for series in first) for minutes in range(MINUTES + 1)]


@contextmanager
def _service(env: dict[str, str]) -> Iterator[str]:
    settings = {"BIND": "127.0.0.1:0", "SECRETS_API_REQUIRE_AUTH": "false", "TENANT_ALLOWED_MOUNTS": "secret"}
    with listening([built.program("secrets-api")], settings | env) as url:
        yield url


def _scrapes(api: str, traffic: Callable[[], object]) -> list[str]:
    scrapes = []
    for _ in range(MINUTES + 1):
        scrapes.append(_get(f"{api}/metrics"))
        traffic()
    return scrapes


def _get(url: str) -> str:
    with suppress(HTTPError), build_opener(ProxyHandler({})).open(url, timeout=60) as response:
        return str(response.read().decode())
    return ""
