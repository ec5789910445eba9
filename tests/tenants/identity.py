"""An issuer of access tokens, and a PDP that permits a secret's owner unless they are a contractor."""

import base64
import hashlib
import json
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import Any
from uuid import uuid4

from cryptography.hazmat.primitives.asymmetric import ec, utils
from cryptography.hazmat.primitives.hashes import SHA256

Json = dict[str, Any]


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def digest(text: str) -> str:
    return encode(hashlib.sha256(text.encode()).digest())


class SigningKey:
    def __init__(self, clock_offset: int = 0) -> None:
        """`clock_offset` is how many seconds the signer's clock is ahead."""
        self._clock_offset = clock_offset
        self._key = ec.generate_private_key(ec.SECP256R1())
        point = self._key.public_key().public_numbers()
        x, y = (encode(number.to_bytes(32, "big")) for number in (point.x, point.y))
        self.jwk = {"crv": "P-256", "kty": "EC", "x": x, "y": y}
        self.thumbprint = digest(json.dumps(self.jwk, separators=(",", ":")))

    def sign(self, header: Json, claims: Json) -> str:
        signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "ES256", **header}, claims))
        numbers = utils.decode_dss_signature(self._key.sign(signed.encode(), ec.ECDSA(SHA256())))
        return signed + "." + encode(b"".join(number.to_bytes(32, "big") for number in numbers))

    def proof(self, method: str, url: str, token: str) -> str:
        now = int(time.time()) + self._clock_offset
        claims = {"jti": str(uuid4()), "htm": method, "htu": url, "iat": now, "ath": digest(token)}
        return self.sign({"typ": "dpop+jwt", "jwk": self.jwk}, claims)


class IdentityServer(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.key = SigningKey()
        self.questions: list[Json] = []
        Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def __exit__(self, *error: object) -> None:
        self.shutdown()
        self.server_close()

    def claims(self, subject: str, **others: object) -> Json:
        defaults = {"iss": self.url, "aud": "crud.secrets", "client_id": "cli", "scope": "secrets.read secrets.rotate"}
        return {"sub": subject, **defaults, **others}

    def token(self, claims: Json) -> str:
        return self.key.sign({"typ": "at+jwt", "kid": "one"}, {**claims, "exp": int(time.time()) + 600})

    def decide(self, question: Json) -> Json:
        self.questions.append(question)
        subject = question["subject"]
        owner = question["resource"].get("properties", {}).get("owner", subject["id"])
        groups = subject.get("properties", {}).get("groups") or []
        return {"decision": owner == subject["id"] and "contractors" not in groups}


class Handler(BaseHTTPRequestHandler):
    server: IdentityServer

    def do_GET(self) -> None:
        documents: dict[str, Json] = {
            "/.well-known/openid-configuration": {"issuer": self.server.url, "jwks_uri": f"{self.server.url}/keys"},
            "/keys": {"keys": [{**self.server.key.jwk, "kid": "one"}]},
        }
        self.respond(documents.get(self.path))

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        decisions = [self.server.decide(question) for question in body.get("evaluations", [body])]
        self.respond({"evaluations": decisions} if "evaluations" in body else decisions[0])

    def respond(self, document: Json | None) -> None:
        body = json.dumps(document).encode()
        self.send_response(200 if document else 404)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass
