"""Logins from functions, identity tokens, AWS and files. Every identity request goes to a mock on 127.0.0.1."""

import asyncio
import json
import logging
import os
import re
import subprocess
import sys
import threading
import time
import uuid
from base64 import b64decode, urlsafe_b64encode
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlencode

import pytest
from conftest import LIVENESS, OPEN, app_role
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from test_asgi import call as call_api

from baokit import AsyncClient, BaokitError, Client
from baokit._environment import Snapshot
from baokit.asgi import SecretsApi
from baokit.crudservice import VaultService, set_shared_client

URI = "openbao+kv2://secret/logins#key"
MARKER = "marker-secret"
KEY = Ed25519PrivateKey.generate()
JWT_MOUNT = {"auth_role": "app", "auth_mount": "py-jwt"}


class Issuer:
    """Signs a new JWT on each call, in the forms that `login` and `jwt` take."""

    def __init__(self) -> None:
        self.issued: list[str] = []

    def jwt(self) -> str:
        def encode(data: bytes) -> str:
            return urlsafe_b64encode(data).decode().rstrip("=")

        claims = {"sub": "job", "aud": "bao", "iat": int(time.time()), "exp": int(time.time()) + 300, "jti": str(uuid.uuid4())}
        text = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "EdDSA"}, claims))
        self.issued.append(f"{text}.{encode(KEY.sign(text.encode()))}")
        return self.issued[-1]

    def login(self) -> tuple[str, dict[str, str]]:
        return "auth/py-jwt/login", {"role": "app", "jwt": self.jwt()}

    async def jwt_async(self) -> str:
        return self.jwt()

    async def login_async(self) -> tuple[str, dict[str, str]]:
        return self.login()


def options(name: str, function: Callable[[], object]) -> dict[str, Any]:
    return {"jwt": function, **JWT_MOUNT} if name.startswith("jwt") else {"login": function}


@pytest.fixture(scope="module")
def env(real_server: str) -> dict[str, str]:
    """Sets up the auth methods, and returns the variables of a client without a credential."""
    app_role(real_server)
    public_key = KEY.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()
    role = {"role_type": "jwt", "user_claim": "sub", "bound_audiences": ["bao"], "token_policies": ["tests"]}
    with Client(url=real_server, token="root", allowed_mounts=["secret"]) as root:
        for path, body in {
            "sys/auth/py-jwt": {"type": "jwt"},
            "auth/py-jwt/config": {"jwt_validation_pubkeys": [public_key], "jwt_supported_algs": ["EdDSA"]},
            "auth/py-jwt/role/app": role,
            "auth/py-jwt/role/brief": {**role, "token_max_ttl": 2},
            "sys/auth/py-users": {"type": "userpass"},
            "auth/py-users/users/ada": {"password": MARKER, "token_policies": ["tests"]},
        }.items():
            root.request("POST", path, body)
        root.write(URI, "value")
    return {"OPENBAO_URL": real_server, "TENANT_ALLOWED_MOUNTS": "secret"}


def revoke(env: dict[str, str], client: Client) -> None:
    """Revokes the client's token, so that its next call logs in again."""
    with Client.from_env(env, token="root") as root:
        root.request("POST", "auth/token/revoke-accessor", {"accessor": client.lookup_self().accessor})


@contextmanager
def mock(respond: Callable[[], str]) -> Iterator[tuple[str, list[Any]]]:
    """Serves `respond()`. Yields the URL, and the path, headers and body of each request."""
    requests = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if self.path == LIVENESS:
                self.send_error(404)
                return
            requests.append((self.path, self.headers, self.rfile.read(int(self.headers.get("Content-Length", 0)))))
            body = respond().encode()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def do_POST(self) -> None:
            self.do_GET()

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}", requests
        finally:
            server.shutdown()


@pytest.mark.parametrize("name", ["login", "login_async", "jwt", "jwt_async"])
def test_function_runs_once_per_login(env: dict[str, str], name: str) -> None:
    issuer = Issuer()
    settings = options(name, getattr(issuer, name))
    with Client.from_env({**env, "OPENBAO_TOKEN": "wrong"}, **settings) as client:
        assert [client.read(URI).expose() for _ in range(2)] == ["value"] * 2
        assert len(issuer.issued) == 1
        revoke(env, client)
        assert (client.read(URI).expose(), len(issuer.issued)) == ("value", 2)
        assert client.settings["credential"] == ("jwt" if "jwt" in settings else "login_from")

    async def run() -> None:
        async with AsyncClient.from_env(env, **settings) as client:
            await asyncio.gather(*(client.read(URI) for _ in range(3)))

    asyncio.run(run())
    assert len(issuer.issued) == 3


def test_secrets_api_logs_in_with_function(env: dict[str, str]) -> None:
    api = SecretsApi.from_env(env | {"SECRETS_API_REQUIRE_AUTH": "false"}, login=Issuer().login_async)
    status, _, body = asyncio.run(call_api(api, "GET", f"/api/secrets/value?{urlencode({'uri': URI})}"))
    assert (status, body.get("value")) == (200, "value"), body


@pytest.mark.parametrize("name", ["login", "jwt"])
def test_exception_from_function_shows_only_its_type(env: dict[str, str], name: str) -> None:
    def fails() -> None:
        raise KeyError(MARKER)

    calls: list[Callable[[Client], object]] = [
        lambda client: client.read(URI),
        lambda client: client.kv2("secret").read("logins"),
        lambda client: client.sys.mounts(),
        lambda client: client.send("GET", "sys/mounts"),
        lambda client: client.rotate_with(URI),
        lambda client: next(client.watch(URI.removesuffix("#key"))),
    ]
    for call in calls:
        with Client.from_env(env, **options(name, fails)) as client, pytest.raises(BaokitError) as caught:
            call(client)
        assert (caught.value.code, caught.value.__cause__) == ("LOCAL_IO", None)
        assert "KeyError" in str(caught.value) and MARKER not in str(caught.value)


@pytest.mark.parametrize(
    ("result", "message"),
    [
        (("sys/policies/acl/tests", {"password": MARKER}), "a path below auth/"),
        (("auth/py-users/login/ada", MARKER), "an object as the body"),
        (("auth/py-users/login/ada", {"password": MARKER.encode()}), "not bytes"),
        ((MARKER,), "it must return (path, body)"),
        ({"password": MARKER}, "it returned dict, not the tuple"),
    ],
)
def test_malformed_login_is_rejected_without_showing_it(env: dict[str, str], result: object, message: str) -> None:
    with Client.from_env(env, login=lambda: result) as client, pytest.raises(BaokitError) as caught:
        client.read(URI)
    output = f"{caught.value} {caught.value.__cause__}"
    assert message in output and MARKER not in output


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"login": print, "jwt": print}, "login belongs to another login"),
        ({"login": print, "token": print}, "token belongs"),
        ({"login": print, "token": "root"}, "token belongs"),
        ({"login": print, "auth_role": "app"}, "auth_role belongs"),
        ({"login": print, "inline": True}, "inline"),
        ({"jwt": print, "auth_role": "app", "role_id": "role"}, "role_id belongs"),
        ({"jwt": print}, "AUTH_ROLE"),
        ({"jwt": MARKER}, "jwt must be a function"),
    ],
)
def test_second_credential_or_unused_option_is_an_error(settings: dict[str, Any], message: str) -> None:
    with pytest.raises((BaokitError, TypeError), match=message) as caught:
        Client(url="http://127.0.0.1:1", **settings)
    assert MARKER not in str(caught.value)


def test_identity_token_is_replaced_after_max_ttl(env: dict[str, str], caplog: pytest.LogCaptureFixture) -> None:
    issuer = Issuer()
    caplog.set_level(logging.DEBUG, "baokit")
    with mock(issuer.jwt) as (url, requests):
        variables = {**env, "OPENBAO_IDENTITY": "gcp", "OPENBAO_IDENTITY_AUDIENCE": "bao", "OPENBAO_IDENTITY_URL": url}
        with Client.from_env(variables, auth_role="brief", auth_mount="py-jwt") as client:
            assert client.read(URI).expose() == "value"
            before = len(issuer.issued)
            time.sleep(2.1)
            assert client.read(URI).expose() == "value" and len(issuer.issued) > before
            assert not any(jwt in f"{caplog.text} {client.settings}" for jwt in issuer.issued)
    path, headers, _ = requests[0]
    assert path.endswith("/default/identity?audience=bao&format=full") and headers["Metadata-Flavor"] == "Google"


def test_aws_login_is_signed_with_the_process_credentials(tmp_path: Path) -> None:
    program = """
import logging, baokit
logging.basicConfig(level=logging.DEBUG)
client = baokit.Client.from_env(aws_region="eu-west-1", aws_server_id="bao.example")
client.request("POST", "sys/tools/random")
print(client.settings)
"""
    auth = {"client_token": "token", "accessor": "a", "policies": [], "lease_duration": 3600, "renewable": True}
    with mock(lambda: json.dumps({"auth": auth})) as (url, requests):
        variables = {
            "HOME": str(tmp_path),
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_ACCESS_KEY_ID": "AKIDEXAMPLE",
            "AWS_SECRET_ACCESS_KEY": MARKER,
            "AWS_SESSION_TOKEN": "marker-session",
            "OPENBAO_URL": url,
            "OPENBAO_IDENTITY_URL": url,
            "OPENBAO_AUTH_METHOD": "aws",
            "OPENBAO_AUTH_ROLE": "app",
        }
        command = [sys.executable, "-c", program]
        done = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    assert "'credential': 'aws'" in done.stdout and "marker" not in done.stdout + done.stderr
    path, _, body = requests[0]
    login = json.loads(body)
    headers = json.loads(b64decode(login["iam_request_headers"]))
    assert (path, login["role"], headers["Host"]) == ("/v1/auth/aws/login", "app", ["sts.eu-west-1.amazonaws.com"])
    assert headers["Authorization"][0].startswith("AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/")
    assert (headers["X-Amz-Security-Token"], headers["X-Vault-AWS-IAM-Server-ID"]) == (["marker-session"], ["bao.example"])


def test_files_are_read_for_each_login(env: dict[str, str], tmp_path: Path) -> None:
    file, role = tmp_path / "secret", app_role(env["OPENBAO_URL"])
    variables = {**env, "OPENBAO_ROLE_ID": role["role_id"], "OPENBAO_SECRET_ID_FILE": str(file)}
    with Client.from_env(variables) as client, Client.from_env(env, token="root") as root:
        for secret_id in (role["secret_id"], app_role(env["OPENBAO_URL"])["secret_id"]):
            file.write_text(f"{secret_id}\n")
            assert client.read(URI).expose() == "value"
            revoke(env, client)
            root.request("POST", "auth/approle/role/tests/secret-id/destroy", {"secret_id": secret_id})
    file.write_text(f"{MARKER}\n")
    with Client.from_env(env, username="ada", password_file=file, auth_mount="py-users") as client:
        assert client.read(URI).expose() == "value"


PROCESS_KEYS = {"AWS_ACCESS_KEY_ID": "PROCESS", "AWS_SECRET_ACCESS_KEY": "process-secret", "AWS_SESSION_TOKEN": "process-session"}
ACME_KEYS = {"AWS_ACCESS_KEY_ID": "ACME", "AWS_SECRET_ACCESS_KEY": MARKER}


class AwsServer(NamedTuple):
    """A mock of OpenBao, and the variables of a client that logs in there with AWS IAM."""

    env: dict[str, str]
    requests: list[Any]

    def signers(self) -> list[tuple[str, str | None]]:
        """Returns the key ID and the session token of each login."""
        logins = (json.loads(body) for path, _, body in self.requests if path == "/v1/auth/aws/login")
        signed = (json.loads(b64decode(login["iam_request_headers"])) for login in logins)
        return [(re.split("[=/]", it["Authorization"][0])[1], it.get("X-Amz-Security-Token", [None])[0]) for it in signed]


@pytest.fixture
def aws(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[AwsServer]:
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    for name, value in (PROCESS_KEYS | {"HOME": str(tmp_path), "AWS_EC2_METADATA_DISABLED": "true"}).items():
        monkeypatch.setenv(name, value)
    auth = {"client_token": "token", "accessor": "a", "policies": [], "lease_duration": 3600, "renewable": True}
    # One response describes both the mount and the secret.
    secret = {"type": "kv", "path": "secret/", "options": {"version": "2"}, "data": {"key": "value"}, "metadata": {"version": 1}}
    with mock(lambda: json.dumps({"auth": auth, "data": secret})) as (url, requests):
        login = {"OPENBAO_IDENTITY_URL": url, "OPENBAO_AUTH_METHOD": "aws", "OPENBAO_AUTH_ROLE": "app"}
        yield AwsServer(OPEN | login | {"OPENBAO_URL": url, "TENANT_ALLOWED_MOUNTS": "secret"}, requests)
    set_shared_client(None)


@pytest.mark.parametrize(
    ("keys", "signer"),
    [
        (ACME_KEYS, ("ACME", None)),
        (ACME_KEYS | {"AWS_SESSION_TOKEN": "acme-session"}, ("ACME", "acme-session")),
        (PROCESS_KEYS | ACME_KEYS, ("ACME", None)),
        (PROCESS_KEYS, ("REFRESHED", "process-session")),
        ({}, ("REFRESHED", "process-session")),
    ],
    ids=["own", "own temporary", "own in a copy", "copied", "none"],
)
def test_aws_login_uses_the_keys_of_env_if_they_are_its_own(
    aws: AwsServer, monkeypatch: pytest.MonkeyPatch, keys: dict[str, str], signer: tuple[str, str | None]
) -> None:
    env = aws.env | keys
    with Client.from_env(env) as client:
        env["AWS_ACCESS_KEY_ID"] = "REUSED"
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", "REFRESHED")
        client.request("POST", "sys/tools/random")
        assert MARKER not in f"{client!r} {client.settings}"
    assert aws.signers() == [signer]


@pytest.mark.parametrize("name", ACME_KEYS)
def test_half_a_key_pair_in_env_fails_only_an_aws_login(aws: AwsServer, name: str) -> None:
    env = aws.env | ACME_KEYS | {name: ""}
    with pytest.raises(BaokitError, match=f"INVALID_SETTING: {name}: ") as caught:
        Client.from_env(env)
    assert MARKER not in str(caught.value)
    Client.from_env({"OPENBAO_URL": env["OPENBAO_URL"], "OPENBAO_TOKEN": "token"} | ACME_KEYS | {name: ""}).close()


@pytest.mark.parametrize(
    "name",
    [
        "AWS_PROFILE",
        "AWS_DEFAULT_PROFILE",
        "AWS_ROLE_ARN",
        "AWS_WEB_IDENTITY_TOKEN_FILE",
        "AWS_CONFIG_FILE",
        "AWS_SHARED_CREDENTIALS_FILE",
        "AWS_CONTAINER_CREDENTIALS_FULL_URI",
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
        "AWS_CONTAINER_AUTHORIZATION_TOKEN",
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
        "AWS_EC2_METADATA_SERVICE_ENDPOINT",
    ],
)
@pytest.mark.parametrize("keys", [{}, PROCESS_KEYS], ids=["no keys", "copied keys"])
def test_env_that_names_another_aws_identity_never_logs_in_as_the_process(
    aws: AwsServer, monkeypatch: pytest.MonkeyPatch, keys: dict[str, str], name: str
) -> None:
    for variable, value in aws.env.items():
        monkeypatch.setenv(variable, value)
    assert asyncio.run(VaultService().get_credentials(URI)) == "value"
    env = aws.env | keys | {name: "acme"}
    for call in (Client.from_env, SecretsApi.from_env, lambda env: asyncio.run(VaultService(env=env).get_credentials(URI))):
        with pytest.raises(BaokitError, match=f"INVALID_SETTING: {name}: "):
            call(env)
    assert [signer for signer, _ in aws.signers()] == ["PROCESS"]


@pytest.mark.parametrize(
    ("process", "own", "is_accepted"),
    [
        ({}, {"AWS_PROFILE": "default"}, True),
        ({"AWS_PROFILE": "dev"}, {"AWS_DEFAULT_PROFILE": "dev"}, True),
        ({}, {"AWS_CONFIG_FILE": "~/.aws/config"}, True),
        ({}, {"AWS_SHARED_CREDENTIALS_FILE": "~/.aws/credentials"}, True),
        ({"AWS_CONFIG_FILE": "aws.ini"}, {"AWS_CONFIG_FILE": "./aws.ini"}, True),
        ({"AWS_PROFILE": "dev"}, {"AWS_PROFILE": "default"}, False),
        ({"AWS_DEFAULT_PROFILE": "dev"}, {"AWS_DEFAULT_PROFILE": "dev", "AWS_PROFILE": "acme"}, False),
        ({"AWS_CONFIG_FILE": "aws.ini"}, {"AWS_CONFIG_FILE": "~/.aws/config"}, False),
        ({}, {"\ufeffAWS_PROFILE": "acme"}, False),
    ],
)
def test_aws_source_in_env_is_compared_with_the_one_that_the_process_uses(
    aws: AwsServer, monkeypatch: pytest.MonkeyPatch, process: dict[str, str], own: dict[str, str], *, is_accepted: bool
) -> None:
    for name, value in process.items():
        monkeypatch.setenv(name, value)
    for env in (aws.env | own, Snapshot(aws.env | own)):
        with nullcontext() if is_accepted else pytest.raises(BaokitError, match="INVALID_SETTING: AWS_"):
            assert AsyncClient.describe_settings(env)["credential"] == "aws"


def test_aws_source_that_the_process_gains_later_is_accepted(aws: AwsServer, monkeypatch: pytest.MonkeyPatch) -> None:
    role = {"AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/app"}
    service = VaultService(env=aws.env | role)
    monkeypatch.setenv("AWS_ROLE_ARN", role["AWS_ROLE_ARN"])
    assert asyncio.run(service.get_credentials(URI)) == "value"


def test_aws_role_in_env_is_accepted_if_it_changes_nothing(aws: AwsServer, monkeypatch: pytest.MonkeyPatch) -> None:
    role = {"AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/app"}
    Client.from_env({"OPENBAO_URL": aws.env["OPENBAO_URL"], "OPENBAO_TOKEN": "token"} | role).close()
    with Client.from_env(aws.env | ACME_KEYS | role) as client:
        client.request("POST", "sys/tools/random")
    monkeypatch.setenv("AWS_ROLE_ARN", role["AWS_ROLE_ARN"])
    copied = VaultService(env=aws.env | role | {"AWS_PROFILE": ""})
    monkeypatch.delenv("AWS_ROLE_ARN")
    assert asyncio.run(copied.get_credentials(URI)) == "value"
    assert [signer for signer, _ in aws.signers()] == ["ACME", "PROCESS"]


def test_tenants_that_differ_only_in_aws_keys_share_no_client(aws: AwsServer, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in aws.env.items():
        monkeypatch.setenv(name, value)
    process = dict(os.environ)
    acme, globex = (process | {"AWS_ACCESS_KEY_ID": name} for name in ("ACME", "GLOBEX"))
    for env in (None, process, acme, globex, acme):
        assert asyncio.run(VaultService(env=env).get_credentials(URI)) == "value"
    for env in (process, acme):
        asyncio.run(call_api(SecretsApi.from_env(env), "GET", f"/api/secrets/value?{urlencode({'uri': URI})}"))
    assert [name for name, _ in aws.signers()] == ["PROCESS", "ACME", "GLOBEX", "ACME"]


def test_copied_aws_keys_follow_a_refresh_before_the_first_call(aws: AwsServer, monkeypatch: pytest.MonkeyPatch) -> None:
    service = VaultService(env=aws.env | PROCESS_KEYS)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "REFRESHED")
    assert asyncio.run(service.get_credentials(URI)) == "value"
    assert aws.signers() == [("REFRESHED", "process-session")]


@pytest.mark.skipif(not hasattr(os, "fork"), reason="it needs fork")
def test_forked_child_keeps_the_aws_keys_of_env(aws: AwsServer) -> None:
    with Client.from_env(aws.env | ACME_KEYS) as client:
        if (child := os.fork()) == 0:
            try:
                client.request("POST", "sys/tools/random", timeout=30)
            finally:
                os._exit(0)
        os.waitpid(child, 0)
    assert aws.signers() == [("ACME", None)]
