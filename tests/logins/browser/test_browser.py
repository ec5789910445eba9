"""`baokit login` opens headless Chromium, which logs in at oidc-provider."""

import json
import os
import signal
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from vault_harness import Server, listening, server

CHROMIUM = (
    "chromium --headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --disable-sync "
    "--disable-component-update --no-proxy-server --remote-debugging-port=0 --user-data-dir=profile "
    "'--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1'"
) + (" --no-sandbox" if os.geteuid() == 0 else "")


@pytest.fixture(scope="module")
def issuer() -> Iterator[str]:
    script = Path(__file__).with_name("provider.mjs")
    with listening(lambda port: ["node", script, os.environ["OIDC_PROVIDER"], str(port)]) as port:
        yield f"http://127.0.0.1:{port}"


@pytest.fixture
def browser(tmp_path: Path) -> Iterator[str]:
    """Yields the value of $BROWSER. baokit starts it in a new process group, and leaves it running."""
    script, pid = tmp_path / "browser", tmp_path / "pid"
    script.write_text(f'#!/bin/sh\necho $$ > pid\nexec {CHROMIUM} "$1"\n')
    script.chmod(0o755)
    yield str(script)
    with suppress(FileNotFoundError, ProcessLookupError):
        os.killpg(int(pid.read_text()), signal.SIGKILL)


def configure(one: Server, issuer: str, config: dict[str, str], role: dict[str, object]) -> None:
    one.call("POST", "sys/auth/oidc", type="oidc")
    client = {"oidc_client_id": "openbao", "oidc_client_secret": "client-secret"}
    one.call("POST", "auth/oidc/config", oidc_discovery_url=issuer, default_role="dev", **client, **config)
    redirect = "http://localhost:8250/oidc/callback"
    one.call("POST", "auth/oidc/role/dev", user_claim="sub", allowed_redirect_uris=redirect, policies="app", **role)


@pytest.mark.parametrize(
    ("product", "arguments", "config", "role"),
    [
        pytest.param("openbao", [], {}, {}, id="defaults"),
        pytest.param("openbao", ["--port=0"], {"oidc_response_mode": "form_post"}, {}, id="form_post"),
        pytest.param("openbao", ["--role=dev"], {}, {"callback_mode": "device", "poll_interval": 1}, id="device"),
        pytest.param("vault", ["--port=0"], {}, {}, id="vault"),
    ],
)
def test_login_succeeds(
    product: str, arguments: list[str], config: dict[str, str], role: dict[str, object], issuer: str, browser: str, tmp_path: Path
) -> None:
    with server(product) as one:
        configure(one, issuer, config, role)
        output = one.baokit(tmp_path, "login", "--timeout=100", *arguments, BROWSER=browser)
        assert (tmp_path / ".vault-token").read_text() not in output
        identity = json.loads(one.baokit(tmp_path, "whoami", "--json"))
        assert (identity["name"], identity["role"], identity["policies"]) == ("oidc-ann", "dev", ["app", "default"])


def test_rejection_says_why(issuer: str, browser: str, tmp_path: Path) -> None:
    with server("openbao") as one:
        configure(one, issuer, {}, {"bound_claims": {"team": "payments"}})
        login = ["login", "--port=0", "--timeout=100"]
        assert 'claim "team" is missing' in one.baokit(tmp_path, *login, status=4, BROWSER=browser)
        assert "could not be found" in one.baokit(tmp_path, *login, "--role=other", "--no-browser", status=4)
        one.call("POST", "auth/oidc/role/dev", allowed_redirect_uris="http://localhost:8250/other")
        assert "allowed_redirect_uris" in one.baokit(tmp_path, *login, "--no-browser", status=1)
        assert not (tmp_path / ".vault-token").exists()
