"""Connects OpenBao's database engine to PostgreSQL, and creates roles."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from openbao_server import OpenBao
    from postgres_server import Postgres

# Row-level security rejects every insert.
SCHEMA = """
CREATE ROLE app; CREATE TABLE items AS SELECT 1 AS id; GRANT SELECT, INSERT ON items TO app;
ALTER TABLE items ENABLE ROW LEVEL SECURITY; CREATE POLICY readable ON items FOR SELECT USING (true)
"""
CREATION = """CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}' IN ROLE app"""
REVOCATION = 'DROP ROLE IF EXISTS "{{name}}"'
# The optional role of the guide, whose sessions start as `app`.
SWITCHING_ROLE = {
    "creation_statements": [CREATION, 'ALTER ROLE "{{name}}" SET ROLE app'],
    "revocation_statements": [
        'DO $$ BEGIN ALTER ROLE "{{name}}" NOLOGIN; EXCEPTION WHEN undefined_object THEN NULL; END $$',
        "COMMIT",
        "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = '{{name}}'",
        REVOCATION,
    ],
}
POLICY = """
path "database/creds/ROLE" { capabilities = ["read"] }
path "database/static-creds/*" { capabilities = ["read"] }
path "sys/leases/revoke/database/creds/ROLE/*" { capabilities = ["update"] }
"""


def configure(openbao: OpenBao, postgres: Postgres) -> None:
    postgres.sql(SCHEMA)
    openbao.request("POST", "sys/auth/pools", type="approle")
    openbao.request("POST", "sys/mounts/database", type="database")
    openbao.request(
        "POST",
        "database/config/postgres",
        plugin_name="postgresql-database-plugin",
        connection_url=f"postgresql://{{{{username}}}}:{{{{password}}}}@127.0.0.1:{postgres.port}/postgres?sslmode=disable",
        username="postgres",
        password=postgres.password,
        allowed_roles="*",
    )


def create_role(openbao: OpenBao, role: str, ttl: int, lease_max_ttl: int, token_max_ttl: int) -> dict[str, str]:
    """Creates a database role and an AppRole that may use it. Returns the client's variables."""
    statements = {"creation_statements": CREATION, "revocation_statements": REVOCATION}
    ttls = {"default_ttl": ttl, "max_ttl": lease_max_ttl}
    openbao.request("POST", f"database/roles/{role}", db_name="postgres", **statements, **ttls)
    openbao.request("POST", f"sys/policies/acl/{role}", policy=POLICY.replace("ROLE", role))
    approle = f"auth/pools/role/{role}"
    openbao.request("POST", approle, token_policies=role, token_ttl=ttl, token_max_ttl=token_max_ttl, role_id=role)
    return openbao.environment | {
        "OPENBAO_AUTH_MOUNT": "pools",
        "OPENBAO_ROLE_ID": role,
        "OPENBAO_SECRET_ID": openbao.request("POST", f"{approle}/secret-id")["secret_id"],
        "TENANT_ALLOWED_MOUNTS": "openbao+database:database",
        "POOL_URI": f"openbao+database://database/{role}",
    }
