"""The guides' examples, as they are printed, and examples/crudservice keep tenants apart and pass refusals on."""

import asyncio
import json
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import httpx2
import pytest
from conftest import LAUNCHER
from entry_points import DENIED, LIMIT, PUBLIC_URL, SECRET, USERS, Call, EntryPoints, Env, in_fork, outcome, summary
from identity import IdentityServer, Json

from baokit import BaokitError, Client

GUIDE = Path(__file__).parents[2] / "docs" / "guide" / "tenants.md"


def secret(mount: str) -> str:
    return f"openbao+kv2://{mount}/app#token"


def app_role(root: Client, name: str, mounts: list[str]) -> str:
    """Creates a role that reads `mounts`, with `name` as its role ID. Returns a secret ID."""
    policy = "\n".join(f'path "{mount}/*" {{ capabilities = ["read"] }}' for mount in mounts)
    root.request("PUT", f"sys/policies/acl/{name}", {"policy": policy})
    root.request("POST", f"auth/approle/role/{name}", {"token_policies": [name], "role_id": name})
    return root.request("POST", f"auth/approle/role/{name}/secret-id", {}).expose()["data"]["secret_id"]


def permit_only(user: str, tenant: str) -> None:
    rules = [{"subject": user, "prefix": f"openbao+kv2://{tenant}/", "purposes": ["execute"]}]
    Path("tenants", tenant, "rules.yaml").write_text(json.dumps(rules))


@pytest.fixture(scope="module")
def openbao_without_namespaces() -> Iterator[str]:
    """A second server, because a mount can't have the name of a namespace."""
    with subprocess.Popen([LAUNCHER], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as child:
        yield child.stdout.readline().split()[-1]


@pytest.fixture(scope="module")
def secret_ids(openbao_without_namespaces: str) -> dict[str, str]:
    with Client(url=openbao_without_namespaces, token="root", allowed_mounts=list(USERS)) as root:
        root.request("POST", "sys/auth/approle", {"type": "approle"})
        for tenant in USERS:
            root.request("POST", f"sys/mounts/{tenant}", {"type": "kv", "options": {"version": "2"}})
            root.write(secret(tenant), tenant)
        return {it: app_role(root, it, [it]) for it in USERS} | {"process": app_role(root, "process", list(USERS))}


@pytest.fixture
def example(
    openbao_without_namespaces: str,
    secret_ids: dict[str, str],
    identity: IdentityServer,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> SimpleNamespace:
    """Runs the example in a process whose own variables reach every mount."""
    monkeypatch.chdir(tmp_path)
    for tenant, user in USERS.items():
        Path("tenants", tenant).mkdir(parents=True)
        for name, value in {"role_id": tenant, "secret_id": secret_ids[tenant], "salt": tenant * 8}.items():
            Path("tenants", tenant, name).write_text(value + "\n")
        permit_only(user, tenant)
    os.environ.update(
        OPENBAO_URL=openbao_without_namespaces,
        OPENBAO_ROLE_ID="process",
        OPENBAO_SECRET_ID=secret_ids["process"],
        TENANT_ALLOWED_MOUNTS=",".join(USERS),
        OIDC_ISSUER=identity.url,
    )
    return SimpleNamespace(**run_block(GUIDE), identity=identity)


def run_block(page: Path) -> Json:
    """Runs the only Python block of a page, and returns its globals."""
    (code,) = re.findall(r"```python\n(.*?)```", page.read_text(), re.DOTALL)
    names: Json = {}
    exec(code, names)
    return names


def get(app: object, path: str, token: str | None) -> httpx2.Response:
    async def send() -> httpx2.Response:
        async with httpx2.AsyncClient(transport=httpx2.ASGITransport(app)) as http:
            return await http.get(PUBLIC_URL + path, headers={"Authorization": f"Bearer {token}"} if token else {})

    return asyncio.run(send())


def request(example: SimpleNamespace, arguments: Json) -> object:
    async def send() -> httpx2.Response:
        async with httpx2.AsyncClient(transport=httpx2.ASGITransport(example.app)) as http:
            return await http.request(**arguments)

    response = asyncio.run(send())
    return summary(response.json()) if response.content else response.status_code


def call_of(example: SimpleNamespace, user: str | None, tenant: str | None, mount: str) -> Call:
    return Call(user and example.identity.claims(user, tenant_id=tenant), secret(mount))


def read(example: SimpleNamespace, tenant: str, call: Call) -> object:
    """Returns the result of the tenant's API, which must be that of its service too."""
    result = request(example, call.request(example.identity, f"{PUBLIC_URL}/tenants/{tenant}"))
    if tenant in example.tenants:
        assert outcome(example.tenants[tenant].service.get_credentials(call.uri, call.context)) == result
    return result


def test_two_tenants_stay_apart(example: SimpleNamespace) -> None:
    cases = []
    for tenant, other in (("acme", "globex"), ("globex", "acme")):
        cases += [
            (tenant, call_of(example, USERS[tenant], tenant, tenant), tenant),
            (tenant, call_of(example, USERS[tenant], tenant, other), "TENANT_MOUNT_MISMATCH"),
            (tenant, call_of(example, USERS[tenant], other, tenant), DENIED),
            (tenant, call_of(example, USERS[tenant], None, tenant), DENIED),
            (tenant, call_of(example, USERS[other], tenant, tenant), DENIED),
            (tenant, call_of(example, None, tenant, tenant), "TOKEN_MISSING"),
        ]

    def observe() -> object:
        return [read(example, tenant, call) for tenant, call, _ in cases]

    expected = [result for *_, result in cases]
    assert [in_fork(observe), observe(), in_fork(observe)] == [expected] * 3
    # Calls by path have no tenant guard, so only the credential stops this one.
    assert outcome(example.tenants["acme"].client.kv2("globex").read("app")) == "PERMISSION_DENIED"
    assert request(example, {"method": "GET", "url": f"{PUBLIC_URL}/tenants/acme/metrics"}) == 404


def test_own_route_serves_only_the_tenants_permitted_callers(example: SimpleNamespace) -> None:
    def call(path_tenant: str, user: str, **claims: str) -> httpx2.Response:
        token = example.identity.token(example.identity.claims(user, **claims))
        return get(example.app, f"/tenants/{path_tenant}/token", token)

    for tenant, user in USERS.items():
        assert call(tenant, user, tenant_id=tenant).json() == tenant
    assert call("acme", "ada", tenant_id="globex").status_code == 403
    assert call("acme", "ada").status_code == 403
    assert call("initech", "ada", tenant_id="initech").status_code == 404
    unlisted = call("acme", "bob", tenant_id="acme")
    assert (unlisted.status_code, unlisted.json()) == (403, {"code": DENIED})
    anonymous = get(example.app, "/tenants/acme/token", None)
    assert (anonymous.status_code, "WWW-Authenticate" in anonymous.headers) == (401, True)
    assert example.app.openapi()["paths"]["/tenants/{name}/token"]["get"]["security"] == [{"HTTPBearer": []}]


def test_crudservice_example_checks_callers_of_its_own_route(
    entry_points: EntryPoints, identity: IdentityServer, clients: dict[str, Env], checks: Env
) -> None:
    url = entry_points.serve(clients["acme"] | checks | {"SECRETS_TENANT_CLAIM": "tenant_id"}, is_asgi=True)

    def status(user: str, tenant: str) -> object:
        headers = {"Authorization": f"Bearer {identity.token(identity.claims(user, tenant_id=tenant))}"}
        return httpx2.get(f"{url}/app/check", params={"uri": SECRET}, headers=headers, timeout=LIMIT, trust_env=False).status_code

    assert [status("ada", "acme"), status("ada", "globex"), status("bob", "acme")] == [200, 403, 403]
    described = httpx2.get(f"{url}/app/openapi.json", timeout=LIMIT, trust_env=False).json()
    assert described["paths"]["/app/check"]["get"]["security"] == [{"HTTPBearer": []}]


def test_forwarded_expired_token_gets_401(
    entry_points: EntryPoints, identity: IdentityServer, clients: dict[str, Env], checks: Env
) -> None:
    names = run_block(GUIDE.with_name("secrets-api.md"))
    names["SECRETS_API"] = entry_points.serve(clients["acme"] | checks, is_asgi=True)
    claims = identity.claims("ada", tenant_id="acme")
    assert get(names["app"], "/token", identity.token(claims)).json() == "acme"
    assert get(names["app"], "/token", identity.token(claims | {"tenant_id": "globex"})).status_code == 403
    expired = get(names["app"], "/token", identity.key.sign({"typ": "at+jwt", "kid": "one"}, claims | {"exp": 1}))
    assert (expired.status_code, expired.headers["WWW-Authenticate"]) == (401, 'Bearer error="invalid_token"')


def test_tenant_gets_new_rules_and_leaves(example: SimpleNamespace) -> None:
    ada, bob = (call_of(example, user, "acme", "acme") for user in ("ada", "bob"))
    assert read(example, "acme", ada) == "acme"
    Path("tenants/acme/rules.yaml").write_text("[1]")
    with pytest.raises(BaokitError, match="INVALID_SETTING"):
        asyncio.run(example.reload_tenant("acme"))
    assert [read(example, "acme", call) for call in (ada, bob)] == ["acme", DENIED]

    permit_only("bob", "acme")
    asyncio.run(example.reload_tenant("acme"))
    assert [read(example, "acme", call) for call in (ada, bob)] == [DENIED, "acme"]

    service = example.tenants["acme"].service
    asyncio.run(example.remove_tenant("acme"))
    assert read(example, "acme", bob) == 404
    assert outcome(service.get_credentials(bob.uri, bob.context)) == "CLIENT_CLOSED"
    assert read(example, "globex", call_of(example, "gus", "globex", "globex")) == "globex"
