"""The command against real Vault."""

import base64
import hmac
import json
import os
import subprocess
import time
from pathlib import Path
from urllib.parse import parse_qs, urlparse

from vault_harness import PATIENCE, Server, wait_until


def test_secrets_are_written_read_and_exported(vault: Server, tmp_path: Path) -> None:
    def baokit(*arguments: str, stdin: str = "", status: int = 0) -> str:
        return vault.baokit(tmp_path, *arguments, stdin=stdin, status=status, VAULT_TOKEN="root")

    baokit("import", "--format=json", "secret/shop/", stdin='{"db": {"password": "one"}, "sub/api": {"key": "k"}}')
    assert baokit("write", "hashicorp+kv2://secret/shop/db#password", stdin="two") == "Wrote version 2.\n"
    assert baokit("rotate", "secret/shop/sub/api#key", "--generate") == "Wrote version 2.\n"
    assert baokit("run", "--from=secret/shop/", "printenv", "DB_PASSWORD") == "two\n"
    assert baokit("list", "secret/shop") == "db\nsub/\n"
    assert baokit("search", "secret/shop/", "api") == "openbao+kv2://secret/shop/sub/api\n"
    baokit("delete", "secret/shop/db")
    assert "SECRET_DELETED" in baokit("read", "secret/shop/db", status=3)
    baokit("undelete", "secret/shop/db", "2")
    baokit("move", "--all-versions", "secret/shop/db", "secret/moved")
    assert baokit("read", "--strong", "secret/moved#password?version=1") == "one"

    vault.call("POST", "sys/mounts/legacy", type="kv")
    vault.call("POST", "legacy/sub/app", key="old")
    assert baokit("read", "hashicorp+kv1://legacy/sub/app#key") == "old"
    assert json.loads(baokit("export", "legacy/")) == {"sub/app": {"key": "old"}}
    baokit("copy", "legacy/sub/app", "secret/migrated")
    assert baokit("read", "secret/migrated#key") == "old"
    assert "need KVv2" in baokit("write", "legacy/sub/app#key", stdin="new", status=2)


def test_login_with_totp_is_shared_with_vault(vault: Server, tmp_path: Path) -> None:
    vault.call("POST", "sys/auth/people", type="userpass")
    vault.call("POST", "auth/people/users/ann", password="canary")
    entity = vault.call("POST", "auth/people/login/ann", password="canary")["auth"]["entity_id"]
    method = vault.call("POST", "identity/mfa/method/totp", issuer="test", period=600)["data"]["method_id"]
    url = vault.call("POST", "identity/mfa/method/totp/admin-generate", method_id=method, entity_id=entity)["data"]["url"]
    accessor = vault.call("GET", "sys/auth")["data"]["people/"]["accessor"]
    vault.call("POST", "identity/mfa/login-enforcement/people", mfa_method_ids=[method], auth_method_accessors=[accessor])

    login = ["login", "--mount=people", "--username=ann"]
    assert "check the username" in vault.baokit(tmp_path, *login, stdin="wrong", status=4)
    assert "TOTP code is wrong" in vault.baokit(tmp_path, *login, stdin="canary\n12345", status=4)
    vault.baokit(tmp_path, *login, stdin=f"canary\n{totp(parse_qs(urlparse(url).query)['secret'][0], 600)}\n")
    lookup = [os.environ["REAL_VAULT"], "token", "lookup", "-format=json"]
    token = json.loads(subprocess.check_output(lookup, env=vault.environment(tmp_path), timeout=PATIENCE))["data"]
    assert token["entity_id"] == entity
    assert "and revoked" in vault.baokit(tmp_path, "logout")
    assert "rejected the token" in vault.baokit(tmp_path, "whoami", status=4, VAULT_TOKEN=token["id"])


def test_certificate_is_replaced_before_it_expires(vault: Server, tmp_path: Path) -> None:
    vault.call("POST", "sys/mounts/pki", type="pki")
    vault.call("POST", "pki/root/generate/internal", common_name="CA", key_type="ec", ttl="48h")
    vault.call("POST", "pki/roles/web", allow_any_name=True, key_type="ec", ttl="10s", not_before_duration="1s")
    env = vault.environment(tmp_path, VAULT_TOKEN="root", SERIAL="openbao+pki://pki/web?common_name=a.test#serial_number")
    serials = tmp_path / "serials"
    serials.touch()
    command = [os.environ["BAOKIT"], "run", "--render-all", "sh", "-c", "echo $SERIAL >> serials; exec sleep 300"]
    with subprocess.Popen(command, env=env, cwd=tmp_path) as run:
        try:
            wait_until(lambda: run.poll() is not None or len(set(serials.read_text().split())) > 1)
            assert run.poll() is None
        finally:
            run.terminate()


def test_oidc_has_no_device_code(vault: Server) -> None:
    vault.call("POST", "sys/auth/oidc", type="oidc")
    role = {"user_claim": "sub", "allowed_redirect_uris": "http://localhost:8250/oidc/callback", "callback_mode": "device"}
    vault.call("POST", "auth/oidc/role/dev", **role)
    assert "callback_mode" not in vault.call("GET", "auth/oidc/role/dev")["data"]


def totp(secret: str, period: int) -> str:
    """Returns the current code, as RFC 6238 defines it."""
    digest = hmac.digest(base64.b32decode(secret), int(time.time() // period).to_bytes(8, "big"), "sha1")
    return f"{(int.from_bytes(digest[digest[-1] & 15 :][:4], 'big') & 0x7FFFFFFF) % 10**6:06}"


def test_doctor_recognises_vault(vault: Server, tmp_path: Path) -> None:
    command, env = [os.environ["BAOKIT"], "doctor"], vault.environment(tmp_path, VAULT_TOKEN="root")
    report = subprocess.run(command, env=env, capture_output=True, text=True, timeout=PATIENCE).stdout
    assert "respond, Vault " in report and "VERSION_OLD" not in report
