"""An identity provider at https://issuer.internal, with one key."""

import base64
import json
import ssl
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from control_plane import self_signed

# Five digits, so that network.py leaves it alone.
PORT = 14443
URL = f"https://issuer.internal:{PORT}"


def start(folder: Path) -> str:
    """Serves the discovery document and the key in the background, and returns an access token."""
    certificate, key = self_signed(folder / "issuer", "DNS:issuer.internal")
    modulus = subprocess.check_output(["openssl", "rsa", "-in", key, "-noout", "-modulus"], text=True).partition("=")[2]
    documents = {
        "/.well-known/openid-configuration": {"issuer": URL, "jwks_uri": f"{URL}/keys"},
        "/keys": {"keys": [{"kty": "RSA", "kid": "1", "e": "AQAB", "n": _encode(bytes.fromhex(modulus))}]},
    }

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = json.dumps(documents.get(self.path)).encode()
            self.send_response(200 if self.path in documents else 404)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    server = ThreadingHTTPServer(("127.0.0.1", PORT), Handler)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return _token(key)


def _token(key: Path) -> str:
    now = int(time.time())
    scope = "secrets.rotate secrets.read secrets.read_metadata"
    claims = {"iss": URL, "aud": "crud.secrets", "sub": "tests", "iat": now, "exp": now + 3600, "scope": scope}
    signed = ".".join(_encode(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "1"}, claims))
    signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", key], input=signed.encode())
    return f"{signed}.{_encode(signature)}"


def _encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")
