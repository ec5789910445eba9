"""Compares the AWS identity that the `baokit` command signs with to the one that botocore chooses.

OpenBao, EC2's metadata service, ECS, STS and single sign-on are one mock on 127.0.0.1. Never add a setup with
AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or a refresh token for single sign-on: their addresses can't be changed.
"""

import base64
import hashlib
import json
import os
import subprocess
import sys
import tempfile
import threading
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import NamedTuple
from unittest import mock
from urllib.parse import parse_qsl

from botocore.credentials import SSOProvider
from botocore.exceptions import BotoCoreError, ClientError
from botocore.loaders import Loader
from botocore.session import Session

EXPIRATION = "2099-01-01T00:00:00Z"
ARN = "arn:aws:iam::123456789012:role/"
START_URL = "https://127.0.0.1/start"
LOADER = Loader()


class Setup(NamedTuple):
    """`identity` is botocore's key ID, or None if it fails. baokit must sign with that key, or else report `error`."""

    identity: str | None
    variables: dict[str, str]
    config: str = ""
    credentials: str = ""
    error: str = ""


def keys(name: str, indent: str = "") -> str:
    return f"{indent}aws_access_key_id = {name}\n{indent}aws_secret_access_key = canary\n"


def process(**fields: object) -> str:
    output = {"Version": 1, "AccessKeyId": "PROCESS", "SecretAccessKey": "canary"} | fields
    return f"credential_process = echo '{json.dumps(output)}'\n"


KEYS = {"AWS_ACCESS_KEY_ID": "VARIABLE", "AWS_SECRET_ACCESS_KEY": "canary"}
ECS = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": "{url}/ecs"}
ECS_TOKENS = {"AWS_CONTAINER_AUTHORIZATION_TOKEN": "denied", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "token"}
WEB = {"AWS_WEB_IDENTITY_TOKEN_FILE": "token", "AWS_ROLE_ARN": ARN + "WEB"}
DEFAULT = "[default]\n"
A, B = DEFAULT + keys("A"), DEFAULT + keys("B")
PROFILES = f"{A}[b]\n{keys('B')}[c]\n{keys('C')}"
ROLE = f"{DEFAULT}region = eu-west-1\nrole_arn = {ARN}APP\n"
ROLE_FROM_B = f"{ROLE}source_profile = b\n[profile b]\n"
SSO = "sso_account_id = 123456789012\nsso_role_name = SSO\n"
PORTAL = f"sso_region = eu-west-1\nsso_start_url = {START_URL}\n"

SETUPS = {
    "instance": Setup("EC2", {}),
    "instance disabled": Setup(None, {"AWS_EC2_METADATA_DISABLED": "true"}, error="AWS_EC2_METADATA_DISABLED"),
    "container": Setup("ECS", ECS),
    "container without a session": Setup("PERMANENT", {"AWS_CONTAINER_CREDENTIALS_FULL_URI": "{url}/permanent"}),
    "container's token file wins": Setup("ECS", ECS | ECS_TOKENS),
    "empty paths": Setup("ECS", ECS | {"AWS_CONFIG_FILE": "", "AWS_SHARED_CREDENTIALS_FILE": ""}, A, B),
    "variables win": Setup("VARIABLE", KEYS | WEB | ECS | {"AWS_PROFILE": "b"}, "", PROFILES),
    "only the key ID": Setup(None, {"AWS_ACCESS_KEY_ID": "VARIABLE"}, A, error="AWS_SECRET_ACCESS_KEY"),
    "misspelt profile": Setup(None, ECS | {"AWS_PROFILE": "typo"}, A, error='"typo"'),
    "misspelt profile beside keys": Setup(None, KEYS | {"AWS_PROFILE": "typo"}, error="AWS_PROFILE"),
    "profile without credentials": Setup("EC2", {"AWS_PROFILE": "b"}, A + "[profile b]\nregion = eu-west-1"),
    "AWS_DEFAULT_PROFILE": Setup("B", {"AWS_DEFAULT_PROFILE": "b"}, "", PROFILES),
    "both profile variables": Setup("B", {"AWS_DEFAULT_PROFILE": "b", "AWS_PROFILE": "c"}, "", PROFILES),
    "profile default": Setup("A", {}, "[profile default]\n" + keys("A")),
    "later default wins": Setup("B", {}, A + "[profile default]\n" + keys("B")),
    "quoted profile": Setup("B", {"AWS_PROFILE": "b c"}, '[profile  "b c"] # comment\n' + keys("B")),
    "indented keys": Setup("A", {}, "", DEFAULT + keys("A", "  ")),
    "nested keys": Setup("EC2", {}, DEFAULT + "s3 =\n\n; comment\n" + keys("A", "  ")),
    "upper case, colons and CRLF": Setup("A", {}, DEFAULT + "AWS_ACCESS_KEY_ID: A\r\nAWS_SECRET_ACCESS_KEY: canary\r\n"),
    "inherited keys": Setup("A", {}, "", "[DEFAULT]\n" + keys("A") + DEFAULT),
    "credentials file wins": Setup("B", ECS, A + process(), B),
    "half a key": Setup(None, ECS, A, DEFAULT + "aws_access_key_id = B", error="aws_secret_access_key"),
    "syntax error": Setup(None, {}, "", A + "canary", error="credentials: line 4"),
    "no section": Setup(None, {}, keys("A"), error="config: line 1"),
    "duplicate section": Setup(None, {}, A + B, error="line 4"),
    "duplicate key": Setup(None, {}, A + keys("B"), error="line 4"),
    "null device": Setup("EC2", {"AWS_CONFIG_FILE": os.devnull}, A),
    "process in the credentials file": Setup("PROCESS", {}, "", DEFAULT + process()),
    "process beside keys": Setup("PROCESS", {}, A + process(Expiration=EXPIRATION)),
    "failing process": Setup(None, ECS, DEFAULT + "credential_process = false", error="credential_process"),
    "process of another version": Setup(None, ECS, DEFAULT + process(Version=2), error="Version"),
    "web identity beside a profile": Setup("WEB", WEB | ECS, "", A),
    "web identity in a profile": Setup("APP", {}, ROLE.replace("eu-west-1", "aws-global") + "web_identity_token_file = token"),
    "denied web identity": Setup(None, WEB | ECS | {"AWS_ROLE_ARN": ARN + "denied"}, error="web identity"),
    "web identity without a role": Setup(None, ECS | {"AWS_WEB_IDENTITY_TOKEN_FILE": "token"}, error="AWS_ROLE_ARN"),
    "role": Setup("APP_ASSUMED_WITH_B", WEB | {"AWS_DEFAULT_REGION": "eu-west-1"}, ROLE_FROM_B + keys("B")),
    "role from its own keys": Setup("APP_ASSUMED_WITH_A", {}, ROLE + "source_profile = default", A),
    "role from a process": Setup("APP_ASSUMED_WITH_PROCESS", {}, ROLE_FROM_B + process()),
    "role from the instance": Setup("APP_ASSUMED_WITH_EC2", ECS, ROLE + "credential_source = Ec2InstanceMetadata"),
    "role chain": Setup(
        "APP_ASSUMED_WITH_HOP_ASSUMED_WITH_ECS", ECS, f"{ROLE_FROM_B}role_arn = {ARN}HOP\ncredential_source = EcsContainer"
    ),
    "role cycle": Setup(None, ECS, f"{ROLE_FROM_B}role_arn = {ARN}HOP\nsource_profile = default", A, error="cycle"),
    "role without a source": Setup(None, ECS, ROLE, error="source_profile"),
    "role from an empty profile": Setup(None, ECS, ROLE_FROM_B, error='"b"'),
    "denied role": Setup(None, ECS, ROLE_FROM_B.replace("APP", "denied") + keys("B"), error="AccessDenied"),
    "single sign-on": Setup("SSO", {}, DEFAULT + SSO + PORTAL, A),
    "sign-on session": Setup("SSO", {}, f"[profile default]\n{SSO}sso_session = work\n[sso-session work]\n{PORTAL}"),
    "not signed on": Setup(None, ECS, f"{DEFAULT}{SSO}sso_session = new\n[sso-session new]\n{PORTAL}", error="aws sso login"),
    # baokit is stricter than botocore.
    "only the secret key": Setup("ECS", ECS | {"AWS_SECRET_ACCESS_KEY": "canary"}, error="AWS_ACCESS_KEY_ID"),
    "variable in a path": Setup("A", {"AWS_CONFIG_FILE": "$HOME/.aws/config"}, A, error="expanded"),
    "boto 2": Setup("A", {"BOTO_CONFIG": ".aws/config"}, "[Credentials]\n" + keys("A"), error="boto 2"),
}


def signer(authorization: str) -> str:
    return authorization.split("Credential=")[1].split("/")[0]


class Cloud(HTTPServer):
    """Records the key that signed the login, and which of AWS's paths were requested."""

    identity: str | None
    paths: set[str]

    def respond(self, target: str, authorization: str, body: str) -> tuple[int, object]:
        path, _, query = target.partition("?")
        if path == "/v1/auth/aws/login":
            self.identity = signer(base64.b64decode(json.loads(body)["iam_request_headers"]).decode())
            return 400, {"errors": ["rejected"]}
        self.paths.add(path)
        form = dict(parse_qsl(query or body))
        key = {"Code": "Success", "SecretAccessKey": "canary", "Token": "canary", "Expiration": EXPIRATION}
        if "denied" in authorization + query + body:
            return 403, "<ErrorResponse><Error><Code>AccessDenied</Code><Message>canary</Message></Error></ErrorResponse>"
        if action := form.get("Action"):
            name = form["RoleArn"].removeprefix(ARN) + (authorization and "_ASSUMED_WITH_" + signer(authorization))
            fields = key | {"AccessKeyId": name, "SessionToken": "canary"}
            xml = "".join(f"<{tag}>{value}</{tag}>" for tag, value in fields.items())
            return 200, f"<{action}Response><{action}Result><Credentials>{xml}</Credentials></{action}Result></{action}Response>"
        sso = {"secretAccessKey": "canary", "sessionToken": "canary", "expiration": 4_000_000_000_000}
        return 200, {
            "/latest/api/token": "canary",
            "/latest/meta-data/iam/security-credentials/": "node",
            "/latest/meta-data/iam/security-credentials/node": key | {"AccessKeyId": "EC2"},
            "/ecs": key | {"AccessKeyId": "ECS"},
            "/permanent": key | {"AccessKeyId": "PERMANENT", "Token": None},
            "/federation/credentials": {"roleCredentials": sso | {"accessKeyId": form.get("role_name")}},
        }[path]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        request = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        status, response = self.server.respond(self.path, self.headers.get("Authorization", ""), request)
        body = response if isinstance(response, str) else json.dumps(response)
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    do_POST = do_PUT = do_GET

    def log_message(self, *_: object) -> None:
        pass


def prepare(setup: Setup, url: str) -> dict[str, str]:
    """Writes the setup's files to the current folder, and returns its complete environment."""
    Path(".aws/sso/cache").mkdir(parents=True, exist_ok=True)
    files = {".aws/config": setup.config, ".aws/credentials": setup.credentials, "token": "canary"}
    for session in ("work", START_URL):
        digest = hashlib.sha1(session.encode()).hexdigest()
        files[f".aws/sso/cache/{digest}.json"] = json.dumps({"accessToken": "canary", "expiresAt": EXPIRATION})
    for name, text in files.items():
        Path(name).write_text(text)
    return {
        "HOME": os.getcwd(),
        "PATH": os.defpath,
        "BOTO_CONFIG": os.devnull,
        "TENANT_ALLOWED_MOUNTS": "secret",
        "OPENBAO_URL": url,
        "OPENBAO_AUTH_METHOD": "aws",
        "AWS_EC2_METADATA_SERVICE_ENDPOINT": url,
        "AWS_ENDPOINT_URL": url,
        "AWS_SSO_ENDPOINT": f"{url}/federation/credentials",
    } | {name: value.format(url=url) for name, value in setup.variables.items()}


def botocore_identity(variables: dict[str, str]) -> str | None:
    cache = mock.patch.object(SSOProvider, "_SSO_TOKEN_CACHE_DIR", ".aws/sso/cache")
    token_cache = mock.patch("botocore.tokens.SSOTokenProvider._SSO_TOKEN_CACHE_DIR", ".aws/sso/cache")
    with mock.patch.dict(os.environ, variables, clear=True), cache, token_cache:
        try:
            session = Session()
            session.register_component("data_loader", LOADER)
            credentials = session.get_credentials()
            return credentials and credentials.get_frozen_credentials().access_key
        except (BotoCoreError, ClientError):
            return None


class Sources(unittest.TestCase):
    def test_identity_is_botocores_or_an_error(self) -> None:
        cloud = self.enterContext(Cloud(("127.0.0.1", 0), Handler))
        threading.Thread(target=cloud.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(cloud.shutdown)
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(self.enterContext(tempfile.TemporaryDirectory()))
        command = [os.environ["BAOKIT"], "read", "openbao+kv2://secret/app"]
        for name, setup in SETUPS.items():
            with self.subTest(name):
                variables = prepare(setup, f"http://127.0.0.1:{cloud.server_port}")
                cloud.identity, cloud.paths = None, set()
                self.assertEqual(botocore_identity(variables), setup.identity, "botocore")
                allowed, cloud.paths = cloud.paths, set()
                result = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=60, check=False)
                self.assertEqual(cloud.identity, None if setup.error else setup.identity, result.stderr)
                self.assertLessEqual(cloud.paths, allowed)
                self.assertIn(setup.error, result.stderr)
                has_warning = "AWS_PROFILE" in result.stderr and "is ignored" in result.stderr
                self.assertEqual(has_warning, name == "both profile variables")
                self.assertNotIn("canary", result.stdout + result.stderr)


def require_loopback(event: str, arguments: tuple) -> None:
    if event == "socket.getaddrinfo" and arguments[0] != "127.0.0.1":
        raise RuntimeError("this test must stay on 127.0.0.1")


if __name__ == "__main__":
    sys.addaudithook(require_loopback)
    unittest.main()
