"""Checks the table of docs/guide/policies.md: each row's policy allows its task, and no capability in it is spare.

It also checks the rule for a rotation's stage, which the ready-made policies have as a comment, and the policy of
docs/limits/policies.md for a rotation that creates its secret.

The suite `guide` runs this with the Python package, as the root of a real server that has the guide's engines.
"""

import json
import os
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from baokit import BaokitError, Client, Secret, SecretValue
from baokit.testing import DevServer

ROOT = Path(__file__).resolve().parents[2]
PAGE = (ROOT / "docs" / "guide" / "policies.md").read_text()
LIMITS = (ROOT / "docs" / "limits" / "policies.md").read_text()
READY_MADE = ["docs/guide/connect.md", "examples/deploy/policy.hcl"]
HCL = re.compile(r"```hcl\n(.*?)```", re.DOTALL)
ROW = re.compile(r"^\| \[(.+?)\].* \| (`.*` on `.*`) \|$", re.MULTILINE)
MOUNTS = ["secret", "openbao+transit:transit", "openbao+pki:pki", "openbao+database:database"]
FOLDER = "openbao+kv2://secret/app/"
URI = f"{FOLDER}api"
DESTINATION = "openbao+kv2://secret/new/api"
KEY = "openbao+transit://transit/customers"
DATABASE_TASK = "Get and revoke database credentials"

# A capability and its path.
Grant = tuple[str, str]
# Takes the client with the policy, and the root client.
Task = Callable[[Client, Client], object]


class IncompleteError(Exception):
    """The call succeeded, but a denied request made it skip part of the task."""


def require(is_complete: bool) -> None:
    if not is_complete:
        raise IncompleteError


def write(client: Client, root: Client) -> None:
    root.kv2("secret").destroy_secret("app/api")
    client.write(URI, {"token": "one"})
    client.rotate(URI, {"token": "two"})
    client.write(URI, client.read(f"{URI}?version=1").expose())


class Steps:
    """The steps of a rotation whose target accepts every value, unless it is down."""

    def __init__(self, *, is_down: bool = False) -> None:
        self.is_down = is_down

    def create(self, old: Secret | None, generated: SecretValue) -> dict[str, str]:
        return {"token": generated.expose_str()}

    def apply(self, old: Secret | None, new: SecretValue) -> None:
        if self.is_down:
            raise ConnectionError

    def test(self, new: SecretValue) -> None:
        pass

    def undo(self, old: Secret | None, new: SecretValue) -> None:
        pass


def rotate_applied(client: Client, root: Client, name: str = "api") -> None:
    # A failed rotation leaves its stage, which the next one must update.
    with suppress(BaokitError):
        client.rotate_applied(FOLDER + name, client.rotation(), Steps(is_down=True))
    require(client.rotate_applied(FOLDER + name, client.rotation(), Steps()).is_recorded)
    require(f"{name}.baokit-stage" not in root.list(FOLDER))


def create_by_rotation(client: Client, root: Client) -> None:
    root.kv2("secret").destroy_secret("app/api")
    require(client.rotate_with(f"{URI}#token", client.rotation(must_exist=False)).is_recorded)
    # The call also succeeds if it can't record that it has finished.
    require([status.state for status in root.rotation_status(FOLDER) if status.key == "token"] == ["ok"])


def monitor_rotations(client: Client, root: Client) -> None:
    root.rotate_with(f"{URI}#token", root.rotation())
    require(any(status.key == "token" for status in client.rotation_status(FOLDER)))


def list_recursively(client: Client, _: Client) -> None:
    require("db/main" in client.kv2("secret").scan("app/"))
    require(len(client.search(FOLDER, "main").uris) == 1)


def undelete(client: Client, root: Client) -> None:
    root.delete(URI)
    client.undelete(URI, [2])
    root.read(URI)


def keep(client: Client, _: Client) -> None:
    with client.keep(URI) as kept:
        kept.current()


def watch(client: Client, _: Client) -> None:
    change = next(client.watch(URI))
    client.read(URI, min_version=change.version)


def encrypt(client: Client, _: Client) -> None:
    key = client.transit(KEY)
    key.decrypt(key.encrypt(b"value"))


def sign(client: Client, root: Client) -> None:
    root.request("POST", "transit/keys/releases", {"type": "ed25519"})
    key = client.transit("openbao+transit://transit/releases")
    require(key.verify(b"value", key.sign(b"value")))


def issue(client: Client, _: Client) -> None:
    client.issue("openbao+pki://pki/web", "app.example.com")
    with client.keep("openbao+pki://pki/web", "app.example.com") as kept:
        kept.current()


def revoke_certificate(client: Client, root: Client) -> None:
    issued = root.issue("openbao+pki://pki/web", "app.example.com")
    client.request("POST", "pki/revoke", {"serial_number": issued.serial_number})


def lease(client: Client, _: Client) -> None:
    uri = "openbao+database://database/app"
    lease_id = client.lease(uri).lease_id
    client.renew_lease(uri, lease_id)
    client.revoke_lease(uri, lease_id)


TASKS: dict[str, Task] = {
    "Read a secret": lambda client, _: (client.read(URI), client.read(f"{URI}?version=1")),
    "Write a secret": write,
    "Update or remove one key": lambda client, _: (client.write(f"{URI}#user", "app"), client.patch(URI, {"token": None})),
    "Change keys with `patch()`": lambda client, _: client.patch(URI, {"user": "app", "token": None}),
    "Rotate with crash recovery": lambda client, _: require(client.rotate_with(f"{URI}#token", client.rotation()).is_recorded),
    "Rotate with `rotate_applied()`": rotate_applied,
    "Monitor rotations": monitor_rotations,
    "List a folder": lambda client, _: require("api" in client.list(FOLDER)),
    "List recursively, or search by name": list_recursively,
    "List the keys of a secret": lambda client, _: client.kv2("secret").subkeys("app/api"),
    "Copy a secret": lambda client, _: client.copy(URI, DESTINATION),
    "Move a secret": lambda client, _: client.move(URI, DESTINATION),
    "List versions": lambda client, _: (client.versions(URI), client.metadata(URI)),
    "Change metadata": lambda client, _: client.kv2("secret").patch_metadata("app/api", max_versions=50),
    "Delete a secret": lambda client, _: client.delete(URI),
    "Delete a version by number": lambda client, _: client.delete(f"{URI}?version=1"),
    "Undelete a version": undelete,
    "Destroy a version": lambda client, _: client.destroy(URI, [1]),
    "Destroy a whole secret": lambda client, _: client.kv2("secret").destroy_secret("app/api"),
    "Keep a secret up to date": keep,
    "Watch a secret": watch,
    "Encrypt and decrypt": encrypt,
    "Compute an HMAC": lambda client, _: client.transit(KEY).hmac(b"value"),
    "Sign, and verify a signature": sign,
    "Get a data key": lambda client, _: client.transit(KEY).data_key(),
    "Rewrap a ciphertext": lambda client, root: client.transit(KEY).rewrap(root.transit(KEY).encrypt(b"value")),
    "Rotate an encryption key": lambda client, _: client.request("POST", "transit/keys/customers/rotate"),
    "Issue or renew a certificate": issue,
    "Revoke a certificate": revoke_certificate,
    DATABASE_TASK: lease,
}
# What the page's read-only policy allows.
READ_ONLY = {
    "Read a secret",
    "Monitor rotations",
    "List a folder",
    "List recursively, or search by name",
    "List versions",
    "Keep a secret up to date",
    "Watch a secret",
}


def parse(cell: str) -> list[Grant]:
    rules = (rule.replace("`", "").split(" on ") for rule in cell.split("<br>"))
    return [(capability, path) for capabilities, path in rules for capability in capabilities.split(", ")]


def parse_hcl(rules: str) -> list[Grant]:
    found = re.findall(r'path "(.+?)" +{ capabilities = (.+) }', rules)
    return [(capability, path) for path, capabilities in found for capability in json.loads(capabilities)]


def policy(grants: list[Grant]) -> str:
    """Returns a rule for each grant. OpenBao merges the rules of one path."""
    rules = [f'path "{path}" {{ capabilities = ["{capability}"] }}' for capability, path in grants]
    # OpenBao rejects an empty policy.
    return "\n".join(rules) or 'path "unused" { capabilities = ["read"] }'


def allows(root: Client, url: str, rules: str, task: Task) -> bool:
    """Runs a task on new secrets, with a token that has only `rules` and the default policy."""
    kv2 = root.kv2("secret")
    for path in ("app/api", "new/api"):
        kv2.destroy_secret(path)
    for path in ("app/api", "app/api", "app/db/main"):
        kv2.write(path, {"token": "old"})
    root.request("PUT", "sys/policies/acl/task", {"policy": rules})
    created = root.request("POST", "auth/token/create", {"policies": ["task"], "ttl": "1h"}).expose()
    env = {"OPENBAO_URL": url, "OPENBAO_TOKEN": created["auth"]["client_token"]}
    with Client.from_env(env, allowed_mounts=MOUNTS) as client, suppress(IncompleteError):
        try:
            task(client, root)
            return True
        except BaokitError as error:
            if error.code != "PERMISSION_DENIED":
                raise
    return False


def check_row(root: Client, url: str, title: str, grants: list[Grant], task: Task) -> Iterator[str]:
    if not allows(root, url, policy(grants), task):
        yield f"{title}: the policy doesn't allow it"
    for grant in grants:
        if allows(root, url, policy([other for other in grants if other != grant]), task):
            yield f"{title}: it doesn't need {' on '.join(grant)}"


def check_stage_rule(root: Client, url: str, file: str) -> Iterator[str]:
    """Checks that the commented rule removes the stage of app/db, and lets the token erase nothing else."""

    def rotate(client: Client, root: Client) -> None:
        if "db" in root.list(FOLDER):
            root.kv2("secret").destroy_secret("app/db")
        root.write(f"{FOLDER}db", {"token": "old"})
        rotate_applied(client, root, "db")

    def inspect_stage(client: Client, root: Client) -> None:
        root.write(f"{FOLDER}db.baokit-stage", {"token": "staged"})
        client.metadata(f"{FOLDER}db.baokit-stage")

    text = (ROOT / file).read_text()
    shipped = "\n".join(re.findall(r"^path .+$", text, re.MULTILINE))
    uncommented = "\n".join([shipped, *re.findall(r'^# (path "\S+\.baokit-stage" .+)$', text, re.MULTILINE)])
    if allows(root, url, shipped, rotate):
        yield f"{file}: the stage is removed without its rule"
    if not allows(root, url, uncommented, rotate):
        yield f"{file}: no commented rule removes the stage"
    if not allows(root, url, uncommented, inspect_stage):
        yield f"{file}: the stage's rule hides `read` on its metadata"
    if allows(root, url, uncommented, TASKS["Destroy a whole secret"]):
        yield f"{file}: the stage's rule allows destroying a secret"


def problems() -> Iterator[str]:
    rows = {title: parse(cell) for title, cell in ROW.findall(PAGE)}
    if rows.keys() != TASKS.keys():
        yield f"the table and TASKS differ in {sorted(rows.keys() ^ TASKS.keys())}"
        return

    # A real server would need a database to create a user.
    with DevServer() as server, Client.from_env(server.env) as root:
        root.request("POST", "sys/mounts/database", {"type": "database"})
        root.request("POST", "database/roles/app", {"default_ttl": "10m"})
        yield from check_row(root, server.env["OPENBAO_URL"], DATABASE_TASK, rows.pop(DATABASE_TASK), lease)

    url = os.environ["BAO_ADDR"]
    [read_only] = HCL.findall(PAGE)
    # The tests of the command cover the first block, the rule for large folders.
    _, creating = HCL.findall(LIMITS)
    with Client.from_env(allowed_mounts=MOUNTS) as root:
        for title, grants in rows.items():
            yield from check_row(root, url, title, grants, TASKS[title])
            if allows(root, url, read_only, TASKS[title]) != (title in READ_ONLY):
                yield f"{title}: the read-only policy must {'allow' if title in READ_ONLY else 'deny'} it"
        yield from check_row(root, url, "A rotation creates the secret", parse_hcl(creating), create_by_rotation)
        for file in READY_MADE:
            yield from check_stage_rule(root, url, file)


if __name__ == "__main__":
    sys.exit("\n".join(problems()) or 0)
