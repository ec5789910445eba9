"""Logins and leased users, with Vault in front of slapd."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from vault_harness import PATH, PATIENCE, Server, listening, wait_until

BASE = "dc=example,dc=test"
ADMIN = {"binddn": f"cn=admin,{BASE}", "bindpass": "admin"}
CONFIG = f"""\
include /etc/ldap/schema/core.schema
modulepath /usr/lib/ldap
moduleload back_mdb
database mdb
directory .
suffix {BASE}
rootdn {ADMIN["binddn"]}
rootpw {ADMIN["bindpass"]}
"""
ENTRIES = f"""\
dn: {BASE}
objectClass: dcObject
objectClass: organization
o: example

dn: cn=ann,{BASE}
objectClass: person
sn: Ann
userPassword: canary

dn: cn=developers,{BASE}
objectClass: groupOfNames
member: cn=ann,{BASE}
"""


@pytest.fixture(scope="module", autouse=True)
def directory(vault: Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    folder = tmp_path_factory.mktemp("slapd")
    config = folder / "slapd.conf"
    config.write_text(CONFIG.replace("directory .", f"directory {folder}"))
    subprocess.run(["slapadd", "-f", config], input=ENTRIES, text=True, env={"PATH": PATH}, check=True, timeout=PATIENCE)
    with listening(lambda port: ["slapd", "-d0", "-f", config, "-h", f"ldap://127.0.0.1:{port}"]) as port:
        url = f"ldap://127.0.0.1:{port}"
        vault.call("POST", "sys/auth/ldap", type="ldap")
        vault.call("POST", "auth/ldap/config", url=url, userdn=BASE, groupdn=BASE, **ADMIN)
        vault.call("POST", "auth/ldap/groups/developers", policies="developer")
        vault.call("POST", "sys/mounts/directory", type="ldap")
        vault.call("POST", "directory/config", url=url, **ADMIN)
        yield


def test_login_gets_the_policies_of_a_group(vault: Server, tmp_path: Path) -> None:
    login = ["login", "--method=ldap", "--username=ann"]
    assert "check the username and the password" in vault.baokit(tmp_path, *login, stdin="canary-wrong", status=4)
    vault.baokit(tmp_path, *login, stdin="canary\n")
    identity = json.loads(vault.baokit(tmp_path, "whoami", "--json"))
    assert (identity["name"], identity["policies"]) == ("ldap-ann", ["default", "developer"])


def test_client_logs_in_with_a_password_file(vault: Server, tmp_path: Path) -> None:
    settings = {"OPENBAO_AUTH_METHOD": "ldap", "OPENBAO_USERNAME": "ann", "OPENBAO_PASSWORD_FILE": "password"}
    (tmp_path / "password").write_text("canary\n")
    assert "ldap-ann" in vault.baokit(tmp_path, "whoami", **settings)
    (tmp_path / "password").write_text("canary-wrong\n")
    assert "AUTHENTICATION_FAILED" in vault.baokit(tmp_path, "whoami", status=4, **settings)


def test_leased_user_is_replaced_and_revoked(vault: Server, tmp_path: Path) -> None:
    entry = f"dn: cn={{{{.Username}}}},{BASE}\n"
    creation = entry + "objectClass: person\nsn: leased\nuserPassword: {{.Password}}\n"
    ldif = {"creation_ldif": creation, "deletion_ldif": entry + "changetype: delete\n"}
    vault.call("POST", "directory/role/app", default_ttl="8s", max_ttl="10s", **ldif)
    vault.call("POST", "directory/role/long", default_ttl="1h", **ldif)

    def works(username: str, password: str) -> bool:
        return vault.send("POST", f"/v1/auth/ldap/login/{username}", {"password": password})[0] == 200

    def supervise(role: str, starts: int) -> tuple[list[str], bool]:
        """Returns the last user, and whether it could log in while the command was running."""
        log = tmp_path / role
        log.touch()
        script = f"echo $USERNAME $PASSWORD >> {role}; exec sleep 300"
        command = [os.environ["BAOKIT"], "run", f"--from=openbao+lease://directory/{role}", "sh", "-c", script]
        with subprocess.Popen(command, env=vault.environment(tmp_path, VAULT_TOKEN="root"), cwd=tmp_path) as run:
            try:
                wait_until(lambda: run.poll() is not None or len(set(log.read_text().splitlines())) >= starts)
                assert run.poll() is None
                user = log.read_text().splitlines()[-1].split()
                return user, works(*user)
            finally:
                run.terminate()

    user, worked = supervise("long", starts=1)
    assert worked
    wait_until(lambda: not works(*user))
    supervise("app", starts=2)
    advice = vault.baokit(tmp_path, "read", "directory/creds/app", status=2, VAULT_TOKEN="root")
    assert "openbao+lease://directory/app" in advice
