"""Mocks of the services that have no cheap local server: crates.io, Maven's Central Portal, and GitHub's API.

Usage: mock_registries.py FOLDER PORT. GitHub is on the socket FOLDER/github.sock. Uploads are stored in FOLDER/crates,
FOLDER/maven and FOLDER/github. Each service rejects duplicates, and interrupts the first attempt to publish.

The mock of npm only hides a new version for a while, which Verdaccio can't do. It stores and interrupts nothing.
"""

import email
import hashlib
import io
import itertools
import json
import re
import subprocess
import sys
import threading
import zipfile
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from socketserver import ThreadingUnixStreamServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit

FOLDER, PORT = Path(sys.argv[1]), int(sys.argv[2])
# A status, and a body or the target of a redirect.
Response = tuple[int, Any]
NOT_FOUND = 404, {"message": "Not Found"}
# crates.io accepts this many new crates in a row.
BURST = 5
REVIEWERS = {"type": "required_reviewers", "reviewers": [{"type": "User"}]}
ENVIRONMENTS = {"protected": [REVIEWERS], "unprotected": [{"type": "branch_policy"}]}
index: dict[str, dict[str, Any]] = {}
interrupted: set[str] = set()
draft: dict[str, bytes] = {}
# npm scans a new version for minutes. Here, the scan lasts for this many reads, including those that `npm publish` sends.
SCAN_READS = 6
npm_package: dict[str, Any] = {}
npm_reads = itertools.count(1)


def interrupts(service: str) -> bool:
    """Returns `True` on the first call for each service."""
    is_first = service not in interrupted
    interrupted.add(service)
    return is_first


def store(path: str, content: bytes) -> None:
    (FOLDER / path).parent.mkdir(parents=True, exist_ok=True)
    (FOLDER / path).write_bytes(content)


def crates(path: str, body: bytes) -> Response:
    """Cargo's sparse index and upload API. Third-party crates are downloaded from crates.io."""
    name = path.rpartition("/")[2]
    if path == "index/config.json":
        api = f"http://127.0.0.1:{PORT}/crates"
        return 200, {"api": api, "dl": api + "/download/{crate}/{crate}-{version}.crate"}
    if path == "api/v1/crates/new":
        return publish_crate(body)
    kind, _, rest = path.partition("/")
    if not name.startswith("baokit"):
        return 302, f"https://index.crates.io/{rest}" if kind == "index" else f"https://static.crates.io/crates/{rest}"
    if kind == "download":
        return 200, (FOLDER / "crates" / name).read_bytes()
    return (200, index[name]) if name in index else NOT_FOUND


def publish_crate(body: bytes) -> Response:
    end = 4 + int.from_bytes(body[:4], "little")
    crate, archive = json.loads(body[4:end]), body[end + 4 :]
    # crates.io requires that even the development dependencies exist.
    unknown = [one["name"] for one in crate["deps"] if one["name"].startswith("baokit") and one["name"] not in index]
    if unknown or crate["name"] in index or not (crate["description"] and crate["license"]):
        return 400, {"errors": [{"detail": f"a duplicate, missing metadata, or unknown dependencies {unknown}"}]}
    if len(index) == BURST and interrupts("crates"):
        return 429, {"errors": [{"detail": "too many new crates"}]}
    dependencies = [
        {**one, "name": one.get("explicit_name_in_toml") or one["name"], "package": one["name"], "req": one["version_req"],
         "registry": None}
        for one in crate["deps"]
    ]
    store(f"crates/{crate['name']}-{crate['vers']}.crate", archive)
    entry = {key: crate[key] for key in ("name", "vers", "features")}
    index[crate["name"]] = {**entry, "deps": dependencies, "cksum": hashlib.sha256(archive).hexdigest(), "yanked": False}
    return 200, {}


def npm(method: str, body: bytes) -> Response:
    """A registry for one version of one package."""
    if method != "PUT":
        return (200, npm_package) if npm_package and next(npm_reads) > SCAN_READS else NOT_FOUND
    if npm_package:
        return 409, {"error": "Cannot publish over previously staged version"}
    npm_package.update(json.loads(body))
    return 200, {}


def portal(path: str, query: dict[str, str], content_type: str, body: bytes) -> Response:
    """The Publisher API. It verifies signatures with the keys of GNUPGHOME."""
    if path == "published":
        folder = FOLDER.joinpath("maven", *query["namespace"].split("."), query["name"], query["version"])
        return 200, {"published": folder.exists()}
    if path == "status" and interrupts("status"):
        return 502, b"Bad Gateway"
    if path != "upload" or query["publishingType"] != "AUTOMATIC":
        return (200, json.loads((FOLDER / query["id"]).read_text())) if path == "status" else NOT_FOUND
    form = email.message_from_bytes(f"Content-Type: {content_type}\r\n\r\n".encode() + body)
    [bundle] = (part.get_payload(decode=True) for part in form.walk() if part.get_param("name", header="content-disposition"))
    assert isinstance(bundle, bytes)
    with zipfile.ZipFile(io.BytesIO(bundle)) as archive:
        files = {name: archive.read(name) for name in archive.namelist()}
    errors = [name for name in files if not name.endswith((".asc", ".md5", ".sha1")) and not is_valid(name, files)]
    if interrupts("portal"):
        errors.append("the key is not on a key server yet")
    for name in [] if errors else files:
        store(f"maven/{name}", files[name])
    store("deployment", json.dumps({"deploymentState": "FAILED" if errors else "PUBLISHED", "errors": errors}).encode())
    return 201, b"deployment"


def is_valid(name: str, files: dict[str, bytes]) -> bool:
    """Checks that a file of a bundle is new, and has its checksums and signature."""
    store("signature.asc", files.get(f"{name}.asc", b""))
    signed = subprocess.run(["gpg", "--verify", FOLDER / "signature.asc", "-"], input=files[name], timeout=60).returncode == 0
    summed = all(files.get(f"{name}.{kind}") == hashlib.new(kind, files[name]).hexdigest().encode() for kind in ("md5", "sha1"))
    return signed and summed and not (FOLDER / "maven" / name).exists()


def github(method: str, path: str, query: dict[str, str], body: bytes) -> Response:
    """The requests of `gh release create`, and the protection rules of environments."""
    url = "https://127.0.0.1/api/v3/release"
    release = {"url": url, "upload_url": f"{url}/assets{{?name,label}}", "html_url": url}
    is_published = (FOLDER / "github").exists()
    if path == "graphql":
        return 200, {"data": {"repository": {"ref": {"id": "tag"}}}}
    if found := re.search(r"/environments/(\w+)$", path):
        return (200, {"protection_rules": ENVIRONMENTS[found[1]]}) if found[1] in ENVIRONMENTS else NOT_FOUND
    if "/releases/tags/" in path:
        return (200, {"assets": [{"name": name} for name in draft]}) if is_published else NOT_FOUND
    if path.endswith("/releases") and method == "POST":
        draft.clear()
        is_new_draft = json.loads(body)["draft"] and not is_published
        return (201, release) if is_new_draft else (422, {"message": "a duplicate, or not a draft"})
    if path == "v3/release/assets":
        if draft and interrupts("github"):
            return 422, {"message": "the upload was interrupted"}
        draft[query["name"]] = body
        return 201, {}
    if path == "v3/release":
        for name in draft if method == "PATCH" else []:
            store(f"github/{name}", draft[name])
        return 200, release
    return NOT_FOUND


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    lock = threading.Lock()

    def route(self, body: bytes) -> Response:
        url = urlsplit(self.path)
        query, (service, _, path) = dict(parse_qsl(url.query)), url.path.removeprefix("/").partition("/")
        if service == "crates":
            return crates(path, body)
        if service == "npm":
            return npm(self.command, body) if path == "baokit" else NOT_FOUND
        if service == "api":
            return github(self.command, path, query, body)
        # The user "user" with the password "password".
        if self.headers["Authorization"] != "Bearer dXNlcjpwYXNzd29yZA==":
            return 401, {}
        return portal(path.removeprefix("api/v1/publisher/"), query, self.headers.get("Content-Type", ""), body)

    def respond(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with self.lock:
            status, result = self.route(body)
        content = result if isinstance(result, bytes) else json.dumps(result).encode()
        self.send_response_only(status)
        self.send_header(*(("Location", result) if status == 302 else ("Content-Type", "application/json")))
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)

    do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = respond


if __name__ == "__main__":
    threading.Thread(target=ThreadingUnixStreamServer(str(FOLDER / "github.sock"), Handler).serve_forever).start()
    ThreadingHTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
