"""A client reloads its CA file when it changes. Uses a real TLS server whose certificate is replaced."""

import http.server
import json
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
from prerequisites import require_openssl

from baokit import BaokitError, Client, resolve_references

URI = "openbao+kv2://secret/app/api#token"
SECRET = json.dumps({"data": {"data": {"token": "v"}, "metadata": {"version": 1, "created_time": "2026-01-01T00:00:00Z"}}})


class Handler(http.server.BaseHTTPRequestHandler):
    """Closes the connection after each response, so that each request needs a new handshake."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(SECRET)))
        self.end_headers()
        self.wfile.write(SECRET.encode())

    def log_message(self, format: str, *args: object) -> None:
        pass


class Server(http.server.ThreadingHTTPServer):
    """Serves a replaceable self-signed certificate."""

    def __init__(self, folder: Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.folder = folder
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)

    def certify(self, name: str) -> str:
        """Generates a certificate, starts serving it, and returns it as PEM."""
        require_openssl()
        files = key, certificate = [self.folder / f"{name}.{kind}" for kind in ("key", "crt")]
        subject = ["-subj", f"/CN={name}", "-addext", "subjectAltName=IP:127.0.0.1", "-days", "2"]
        curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        output = ["-keyout", str(files[0]), "-out", str(files[1])]
        subprocess.run(["openssl", "req", "-x509", *curve, *subject, *output], check=True, capture_output=True)
        self.tls.load_cert_chain(certificate, key)
        return certificate.read_text()

    def finish_request(self, request: object, client_address: object) -> None:
        assert isinstance(request, ssl.socket)
        with self.tls.wrap_socket(request, server_side=True) as connection:
            super().finish_request(connection, client_address)

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignores the disconnect of a client that rejects the certificate."""


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Server]:
    with Server(tmp_path) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def replace(path: Path, text: str) -> None:
    """Replaces a file atomically."""
    new = path.with_suffix(".new")
    new.write_text(text)
    new.rename(path)


def test_client_reloads_changed_ca_file(server: Server, tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    ca = tmp_path / "ca.crt"
    old = server.certify("old")
    ca.write_text(old)
    env = {"OPENBAO_URL": f"https://127.0.0.1:{server.server_port}", "OPENBAO_TOKEN": "t", "TENANT_ALLOWED_MOUNTS": "secret"}
    with Client.from_env({**env, "REQUESTS_CA_BUNDLE": str(ca)}) as client:
        assert client.read(URI).version == 1
        new = server.certify("new")
        with pytest.raises(BaokitError) as caught:
            client.read(URI)
        assert caught.value.code == "TLS_FAILED"
        replace(ca, old + new)
        assert client.read(URI).version == 1
        # A truncated file is ignored, with a single warning.
        ca.write_text(new[:300])
        assert [client.read(URI).version for _ in range(3)] == [1, 1, 1]
    (warning,) = [record.getMessage() for record in caplog.records if "stay in use" in record.getMessage()]
    assert "REQUESTS_CA_BUNDLE" in warning


def test_another_certificate_is_retryable_only_after_a_good_handshake(server: Server) -> None:
    settings = {"url": f"https://127.0.0.1:{server.server_port}", "token": "t", "allowed_mounts": ["secret"], "timeout": 1}
    ca = server.certify("own")
    with Client(**settings, ca_pem=ca) as used, Client(**settings, ca_pem=ca) as new:
        used.read(URI)
        # The old context would resume the client's session, without a certificate.
        server.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        server.certify("other")
        for client, is_retryable in [(used, True), (new, False)]:
            with pytest.raises(BaokitError) as read:
                client.read(URI)
            with pytest.raises(BaokitError) as resolved:
                resolve_references({"TOKEN": URI}, client=client)
            assert [(it.value.code, it.value.retryable) for it in (read, resolved)] == [("TLS_FAILED", is_retryable)] * 2


def test_advice_for_an_unknown_ca_works_without_variables(server: Server, tmp_path: Path) -> None:
    ca = tmp_path / "ca.crt"
    ca.write_text(server.certify("private"))
    settings = {"url": f"https://127.0.0.1:{server.server_port}", "token": "t", "allowed_mounts": ["secret"]}
    with Client(**settings) as client, pytest.raises(BaokitError, match=r"TLS_FAILED.*ca_path"):
        client.read(URI)
    with Client(**settings, ca_path=ca) as client:
        assert client.read(URI).version == 1


@pytest.mark.skipif(sys.platform != "linux", reason="other systems don't load their CAs from files")
def test_missing_system_cas_come_with_advice(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    monkeypatch.setenv("SSL_CERT_DIR", str(tmp_path))
    with pytest.raises(BaokitError, match=r"ca-certificates.*ca_path"):
        Client(url="https://127.0.0.1:1", token="t")
