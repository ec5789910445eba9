"""The whole text of the libraries' commonest errors, from a real OpenBao. After a change, read all of the snapshot."""

import contextlib
import json
import os
import re
import subprocess
import threading
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import prerequisites
import pytest
from conftest import _started, free_port, serving
from syrupy.assertion import SnapshotAssertion
from test_tls import Server as TlsServer

from baokit import BaokitError, Client

# Each error's title, the code that provokes it, and code that follows its advice.
ERRORS = [
    ("a typo in the path", "root.read(KV + 'app/apo')", "root.read(API)"),
    ("a folder", "root.read(KV + 'app')", "root.list(KV + 'app/')"),
    (
        "a KVv1 mount",
        "root.read('openbao+kv2://old/api')",
        "client(allowed_mounts=['openbao+kv1:old']).read('openbao+kv1://old/api')",
    ),
    ("a typo in the key", "root.read(API + '#tokn')", "root.read(API + '#token')"),
    ("a typo in the mount", "client(allowed_mounts=['secrt']).read('openbao+kv2://secrt/app/api')", "root.read(API)"),
    ("a path from the API", "root.read(KV + 'data/app/api')", "root.read(API)"),
    ("a path instead of a URI", "root.read('secret/app/api')", "root.read(API)"),
    ("another tool's scheme", "root.read('vault://secret/app/api')", "root.read(API)"),
    ("a deleted secret", "root.read(KV + 'gone')", "root.undelete(KV + 'gone', [1]); root.read(KV + 'gone')"),
    ("an unknown version", "root.read(API + '?version=9')", "root.read(API + '?version=1')"),
    ("text for a whole secret", "root.write(KV + 'new', 'text')", "root.write(KV + 'new#key', 'text')"),
    ("a stale version", "root.write(KV + 'new', {}, cas=0)", "root.write(KV + 'new', {}, cas=root.read(KV + 'new').version)"),
    ("no allowed mount", "Client.from_env(ENV).read(API)", "Client.from_env(ENV, allowed_mounts=['secret']).read(API)"),
    ("another tenant's mount", "client(allowed_mounts=['team']).read(API)", "client(allowed_mounts=['secret']).read(API)"),
    ("a denied read", "narrow.read(KV + 'new')", "grant('secret/data/new', 'read'); narrow.read(KV + 'new')"),
    ("a denied list", "narrow.list(KV + 'app/')", "grant('secret/metadata/app', 'list'); narrow.list(KV + 'app/')"),
    (
        "a denied write",
        "narrow.write(KV + 'app/new', {})",
        "grant('secret/data/app/new', 'read', 'create'); narrow.write(KV + 'app/new', {})",
    ),
    ("a path from the API, with a narrow token", "narrow.read(KV + 'data/app/api')", "narrow.read(API)"),
    ("no address", "Client.from_env({}, token='root')", "Client.from_env({'BAO_ADDR': URL}, token='root').sys.health()"),
    ("no credential in the variables", "from_env().read(API)", "from_env(BAO_TOKEN='root').read(API)"),
    ("no credential in the constructor", "client(token=None).read(API)", "client(token='root').read(API)"),
    ("an expired token", "client(token='s.expired').read(API)", "client(token=NARROW).read(API)"),
    (
        "a role ID alone",
        "from_env(BAO_ROLE_ID='open').read(API)",
        "from_env(BAO_ROLE_ID='open', OPENBAO_AUTH_METHOD='approle').read(API)",
    ),
    (
        "a wrong secret ID",
        "from_env(BAO_ROLE_ID='app', BAO_SECRET_ID='wrong').read(API)",
        "from_env(BAO_ROLE_ID='app', BAO_SECRET_ID='right').read(API)",
    ),
    ("an unknown namespace", "client(namespace='tema').read(API)", "client().read(API)"),
    ("the server is down", "client(url=DOWN, timeout=2).read(API)", "client().read(API)"),
    ("the server is sealed", "client(url=SEALED, timeout=2).read(API)", "bao('operator', 'unseal', UNSEAL_KEY)"),
    ("a private CA", "client(url=TLS).read(API)", "client(url=TLS, ca_path=CA).read(API)"),
    (
        "a private CA, for Vault",
        "from_env('hashicorp+kv2', VAULT_ADDR=TLS, VAULT_TOKEN='t').read('hashicorp+kv2://secret/a')",
        "from_env('hashicorp+kv2', VAULT_ADDR=TLS, VAULT_TOKEN='t', VAULT_CACERT=CA).read('hashicorp+kv2://secret/a')",
    ),
    ("TLS on an HTTP port", "client(url=URL.replace('http', 'https')).read(API)", "client(url=URL).read(API)"),
]
# What varies between runs, and its replacement.
FILTERS = {
    r"127\.0\.0\.1:\d+": "127.0.0.1:8200",
    r"\d+ attempts": "3 attempts",
    r"os error \d+": "os error 111",
    r"attempt is in \d s": "attempt is in 2 s",
    r"\d{4}-\d\d-\d\dT[\d:.]+Z": "2027-01-01T12:00:00.123456789Z",
}


def post(url: str, path: str, **body: object) -> dict[str, Any]:
    request = urllib.request.Request(f"{url}/v1/{path}", json.dumps(body).encode(), {"X-Vault-Token": "root"})
    with urllib.request.urlopen(request, timeout=30) as response:
        return json.loads(response.read() or "{}")


def populate(url: str) -> str:
    """Creates the secrets and roles that the cases use. Returns a token that may only read `secret/app/*`."""
    post(url, "secret/data/app/api", data={"token": "hunter2"})
    post(url, "secret/data/gone", data={"token": "hunter2"})
    post(url, "secret/delete/gone", versions=[1])
    post(url, "sys/mounts/old", type="kv")
    post(url, "old/api", token="hunter2")
    post(url, "sys/policies/acl/app", policy='path "secret/data/app/*" { capabilities = ["read"] }')
    post(url, "sys/auth/approle", type="approle")
    for role in ("app", "open"):
        post(url, f"auth/approle/role/{role}", policies="app", bind_secret_id=role == "app", token_bound_cidrs="127.0.0.1")
        post(url, f"auth/approle/role/{role}/role-id", role_id=role)
    post(url, "auth/approle/role/app/custom-secret-id", secret_id="right")
    return post(url, "auth/token/create", policies=["app", "extra"])["auth"]["client_token"]


@pytest.fixture
def sealed(tmp_path: Path) -> Iterator[dict[str, object]]:
    """A sealed server, its key, and a function that runs `bao` against it."""
    binary, port, config = prerequisites.openbao("2.7.2"), free_port(), tmp_path / "sealed.json"
    listener = {"tcp": {"address": f"127.0.0.1:{port}", "tls_disable": True}}
    config.write_text(json.dumps({"storage": {"inmem": {}}, "listener": listener, "disable_clustering": True}))
    url = f"http://127.0.0.1:{port}"

    def bao(*arguments: str) -> None:
        subprocess.run([binary, *arguments], env={**os.environ, "BAO_ADDR": url}, check=True, capture_output=True, timeout=60)

    with serving(port, [binary, "server", f"-config={config}", "-log-level=error"]):
        keys = post(url, "sys/init", secret_shares=1, secret_threshold=1)["keys"]
        yield {"SEALED": url, "UNSEAL_KEY": keys[0], "bao": bao}


@pytest.fixture
def tls(tmp_path: Path) -> Iterator[dict[str, object]]:
    """A server with a private CA, and the CA's file."""
    with TlsServer(tmp_path) as server:
        server.certify("private")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield {"TLS": f"https://127.0.0.1:{server.server_port}", "CA": str(tmp_path / "private.crt")}
        server.shutdown()


@pytest.fixture
def names(sealed: dict[str, object], tls: dict[str, object]) -> Iterator[dict[str, object]]:
    """The names that the cases use."""
    with _started("2.7.2") as url, contextlib.ExitStack() as clients:

        def client(**settings: object) -> Client:
            return clients.enter_context(Client(**{"url": url, "token": "root", "allowed_mounts": ["secret", "old"], **settings}))

        def from_env(provider: str = "openbao+kv2", **variables: str) -> Client:
            env = {"BAO_ADDR": url, "TENANT_ALLOWED_MOUNTS": "secret", **variables}
            return clients.enter_context(Client.from_env(env, provider=provider))

        def grant(path: str, *capabilities: str) -> None:
            post(url, "sys/policies/acl/extra", policy=json.dumps({"path": {path: {"capabilities": capabilities}}}))

        narrow = populate(url)
        functions = {"Client": Client, "client": client, "from_env": from_env, "grant": grant}
        uris = {"KV": "openbao+kv2://secret/", "API": "openbao+kv2://secret/app/api"}
        servers = {"URL": url, "ENV": {"BAO_ADDR": url, "BAO_TOKEN": "root"}, "DOWN": f"http://127.0.0.1:{free_port()}"}
        yield functions | uris | servers | sealed | tls | {"NARROW": narrow, "root": client(), "narrow": client(token=narrow)}


def test_common_errors_read_well_and_their_advice_works(names: dict[str, object], snapshot: SnapshotAssertion) -> None:
    entries = []
    for title, mistake, fix in ERRORS:
        with pytest.raises(BaokitError) as caught:
            exec(mistake, names)
        entries.append(f"# {title}\n>>> {mistake}\n{type(caught.value).__name__}: {caught.value}")
        exec(fix, names)

    transcript = "\n\n".join(entries)
    for pattern, replacement in FILTERS.items():
        transcript = re.sub(pattern, replacement, transcript)
    assert "hunter2" not in transcript
    assert transcript == snapshot
