"""An AWS login: Vault forwards baokit's signed request to moto, which checks the signature.

The suite runs this file in a network namespace that has only a loopback interface.
"""

import fcntl
import json
import socket
import struct
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from botocore.awsrequest import AWSRequest
from moto.core import DEFAULT_ACCOUNT_ID, enable_iam_authentication
from moto.core.botocore_stubber import BotocoreStubber
from moto.iam.models import iam_backends
from vault_harness import server

SIOCSIFFLAGS, IFF_UP = 0x8914, 1


class Sts(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        # The URL only selects moto's handler, which runs in this process.
        request = AWSRequest("POST", "https://sts.amazonaws.com/", dict(self.headers), body).prepare()
        status, _, response = BotocoreStubber().process_request(request)
        self.send_response(status)
        self.send_header("Content-Type", "text/xml")
        self.end_headers()
        self.wfile.write(response.encode() if isinstance(response, str) else response)


@pytest.fixture
def sts() -> Iterator[str]:
    assert not Path("/proc/net/route").read_text().splitlines()[1:], "run it with `tests/run vault-aws`"
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    with HTTPServer(("127.0.0.1", 0), Sts) as http, enable_iam_authentication():
        threading.Thread(target=http.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{http.server_port}"
        http.shutdown()


def test_signed_request_logs_in(sts: str, tmp_path: Path) -> None:
    iam = iam_backends[DEFAULT_ACCOUNT_ID]["aws"]
    iam.create_user("us-east-1", "app")
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sts:*", "Resource": "*"}]}
    iam.put_user_policy("app", "sts", json.dumps(policy))
    key, arn = iam.create_access_key("app"), f"arn:aws:iam::{DEFAULT_ACCOUNT_ID}:user/app"
    with server("vault") as vault:
        vault.call("POST", "sys/auth/aws", type="aws")
        endpoints = {"endpoint": sts, "iam_endpoint": sts, "sts_endpoint": sts, "sts_region": "us-east-1"}
        keys = {"access_key": "unused", "secret_key": "unused"}
        vault.call("POST", "auth/aws/config/client", iam_server_id_header_value="vault.test", **endpoints, **keys)
        vault.call("POST", "auth/aws/role/app", auth_type="iam", bound_iam_principal_arn=arn, resolve_aws_unique_ids=False)

        login = {"OPENBAO_AUTH_METHOD": "aws", "OPENBAO_AUTH_ROLE": "app", "OPENBAO_AWS_SERVER_ID": "vault.test"}
        login |= {"AWS_ACCESS_KEY_ID": key.access_key_id, "AWS_SECRET_ACCESS_KEY": key.secret_access_key}
        assert json.loads(vault.baokit(tmp_path, "whoami", "--json", **login))["login"] == "auth/aws/login"
        for wrong in [{"AWS_SECRET_ACCESS_KEY": "canary"}, {"OPENBAO_AWS_SERVER_ID": "other.test"}]:
            assert "AUTHENTICATION_FAILED" in vault.baokit(tmp_path, "whoami", status=4, **login | wrong)
