"""Captures the AWS login of the `baokit` command on 127.0.0.1, and checks its signature with botocore and moto.

The signed request is never sent: both libraries are called in this process, which refuses to open connections.
"""

import base64
import json
import os
import subprocess
import sys
import tempfile
import threading
import unittest
from datetime import datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import NamedTuple
from unittest import mock

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.loaders import Loader
from botocore.regions import EndpointResolver
from moto.core import DEFAULT_ACCOUNT_ID as ACCOUNT
from moto.core.exceptions import InvalidClientTokenIdError, SignatureDoesNotMatchError
from moto.iam.access_control import IAMRequest
from moto.iam.models import iam_backends
from moto.sts.models import sts_backends

BODY = "Action=GetCallerIdentity&Version=2011-06-15"
CONTENT_TYPE = "application/x-www-form-urlencoded; charset=utf-8"
REGIONS = ["", "us-east-1", "eu-west-1", "us-gov-west-1", "cn-north-1", "eusc-de-east-1"]


class Signed(NamedTuple):
    """The request that OpenBao would forward to STS."""

    method: str
    url: str
    body: str
    headers: dict[str, str]


def refuse_connections(event: str, _: object) -> None:
    if event in ("socket.connect", "socket.getaddrinfo"):
        raise RuntimeError("this test must not open a connection")


def log_in(key: Credentials, region: str = "", server_id: str = "") -> Signed:
    """Runs the command against a server that rejects its login, and returns what it signed."""
    logins = []

    class OpenBao(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            logins.append((self.path, json.loads(self.rfile.read(int(self.headers["Content-Length"])))))
            body = b'{"errors":["SignatureDoesNotMatch"]}'
            self.send_response(400)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            pass

    with HTTPServer(("127.0.0.1", 0), OpenBao) as server, tempfile.TemporaryDirectory() as home:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        variables = {
            "HOME": home,
            "TENANT_ALLOWED_MOUNTS": "secret",
            "OPENBAO_URL": url,
            "OPENBAO_IDENTITY_URL": url,
            "OPENBAO_AUTH_METHOD": "aws",
            "OPENBAO_AUTH_ROLE": "app",
            "OPENBAO_AWS_REGION": region,
            "OPENBAO_AWS_SERVER_ID": server_id,
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_REGION": "ap-south-1",
            "AWS_ACCESS_KEY_ID": key.access_key,
            "AWS_SECRET_ACCESS_KEY": key.secret_key,
            "AWS_SESSION_TOKEN": key.token or "",
        }
        command = [os.environ["BAOKIT"], "read", "openbao+kv2://secret/app"]
        result = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=60, check=False)
        server.shutdown()
    assert "AWS rejected the signature" in result.stderr, result.stderr
    assert not any(secret and secret in result.stdout + result.stderr for secret in (key.secret_key, key.token))
    path, login = logins[0]
    assert (path, login["role"]) == ("/v1/auth/aws/login", "app")
    url, body, headers = (base64.b64decode(login[f"iam_request_{name}"]).decode() for name in ("url", "body", "headers"))
    return Signed(login["iam_http_request_method"], url, body, {name: value for name, [value] in json.loads(headers).items()})


def check_with_moto(signed: Signed) -> None:
    IAMRequest(ACCOUNT, signed.method, "/", {}, signed.body.encode(), signed.headers, "GetCallerIdentity").check_signature()


class Signature(unittest.TestCase):
    def test_request_equals_botocores(self) -> None:
        endpoints = EndpointResolver(Loader().load_data("endpoints"))
        for region in REGIONS:
            host = endpoints.construct_endpoint("sts", region or "aws-global")["hostname"]
            for token, server_id in [(None, ""), ("session/token+==", ""), (None, "bao.example"), ("session", "bao.example")]:
                with self.subTest(region=region, token=token, server_id=server_id):
                    key = Credentials("AKIDEXAMPLE", "secret/access+key", token)
                    signed = log_in(key, region, server_id)
                    headers = {"Content-Type": CONTENT_TYPE} | ({"X-Vault-AWS-IAM-Server-ID": server_id} if server_id else {})
                    request = AWSRequest("POST", f"https://{host}/", headers, BODY)
                    time = datetime.strptime(signed.headers["X-Amz-Date"], "%Y%m%dT%H%M%S%z")
                    self.assertLess(abs(datetime.now(time.tzinfo) - time).total_seconds(), 300)
                    with mock.patch("botocore.auth.get_current_datetime", return_value=time):
                        SigV4Auth(key, "sts", region or "us-east-1").add_auth(request)
                    self.assertEqual(signed, Signed("POST", request.url, BODY, {**request.headers, "Host": host}))

    def test_moto_accepts_user_key_and_rejects_wrong_key_or_changed_server_id(self) -> None:
        iam = iam_backends[ACCOUNT]["aws"]
        iam.create_user("us-east-1", "app")
        key = iam.create_access_key("app")
        signed = log_in(Credentials(key.access_key_id, key.secret_access_key), "eu-west-1", "bao.example")
        check_with_moto(signed)
        with self.assertRaises(SignatureDoesNotMatchError):
            check_with_moto(signed._replace(headers=signed.headers | {"X-Vault-AWS-IAM-Server-ID": "other.example"}))
        with self.assertRaises(SignatureDoesNotMatchError):
            check_with_moto(log_in(Credentials(key.access_key_id, "a-wrong-key")))

    def test_moto_accepts_session_and_rejects_wrong_token(self) -> None:
        role = sts_backends[ACCOUNT]["aws"].assume_role(
            "us-east-1", "session", f"arn:aws:iam::{ACCOUNT}:role/app", None, 900, None
        )
        check_with_moto(log_in(Credentials(role.access_key_id, role.secret_access_key, role.session_token)))
        with self.assertRaises(InvalidClientTokenIdError):
            check_with_moto(log_in(Credentials(role.access_key_id, role.secret_access_key, "a-wrong-token")))


if __name__ == "__main__":
    sys.addaudithook(refuse_connections)
    unittest.main()
