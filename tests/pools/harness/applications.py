"""Runs psql with only `DATABASE_URL`, and nginx with a template and a certificate, while their secrets are replaced."""

import argparse
import http.client
import os
import ssl
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from database_roles import configure, create_role
from openbao_server import OpenBao, start_server
from ports import free_port
from postgres_server import Postgres, find_program, start_postgres

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

# A replacement starts when a third of the TTL is left, so a busy machine has 5 s for it.
TTL = 15
# By the third generation, the first has expired.
GENERATIONS = 3
PASSWORD = "p@ss/w:rd?#%"
PASSWORD_POLICY = "length = 20\n" + "".join(f'rule "charset" {{\ncharset = "{c}"\nmin-chars = 1\n}}\n' for c in set(PASSWORD))
ROLE = "openbao+database://database/app"
CERTIFICATE = f"openbao+pki://pki/web?common_name=app.test&ip_sans=127.0.0.1&ttl={TTL}s"
NGINX = """
daemon off;
pid nginx.pid;
error_log stderr;
events {}
http {
    access_log off;
    client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
    server {
        listen 127.0.0.1:PORT ssl;
        ssl_certificate certificate;
        ssl_certificate_key private_key;
        location / { return 200 {{ openbao+kv2://secret/web#password | json }}; }}}
"""


@contextmanager
def supervise(command: list[str], env: dict[str, str], folder: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Runs baokit in `folder`, with its output in the files `stdout` and `stderr` there."""
    env = {"PATH": os.environ["PATH"], "HOME": str(folder)} | env
    with (
        (folder / "stdout").open("w") as stdout,
        (folder / "stderr").open("w") as stderr,
        subprocess.Popen(command, env=env, cwd=folder, stdout=stdout, stderr=stderr) as process,
    ):
        try:
            yield process
        finally:
            process.terminate()
            process.wait(60)
            print((folder / "stderr").read_text(), end="")


def wait_until(what: str, condition: Callable[[], bool], process: subprocess.Popen[bytes] | None = None) -> None:
    """Polls `condition`, and fails if `process` exits first."""
    for _ in range(600):
        if process and process.poll() is not None:
            raise SystemExit(f"baokit exited with {process.returncode} before {what}")
        if condition():
            return
        time.sleep(0.2)
    raise SystemExit(f"timed out waiting until {what}")


def run_psql(baokit: str, openbao: OpenBao, postgres: Postgres, folder: Path) -> None:
    configure(openbao, postgres)
    openbao.request("POST", "sys/policies/password/awkward", policy=PASSWORD_POLICY)
    openbao.request("POST", "database/config/postgres", password_policy="awkward")
    login = create_role(openbao, "app", TTL, TTL, 3600)
    del login["POOL_URI"], login["TENANT_ALLOWED_MOUNTS"]
    # It may not revoke leases, so only the logout drops its users.
    openbao.request("POST", "sys/policies/acl/app", policy='path "database/creds/app" { capabilities = ["read"] }')
    user, password = (f"{{{{ {ROLE}#{key} | url }}}}" for key in ("username", "password"))
    (folder / ".env").write_text(f"DATABASE_URL=postgres://{user}:{password}@127.0.0.1:{postgres.port}/postgres\n")
    # It fails as soon as its user is dropped.
    (folder / "script.sql").write_text("SELECT current_user FROM items \\watch 0.2\n")
    script = 'echo "$DATABASE_URL" >>urls; exec "$0" -XAt -vON_ERROR_STOP=1 -fscript.sql "$DATABASE_URL"'

    def users() -> set[str]:
        return set((folder / "stdout").read_text().split())

    with supervise([baokit, "run", "--env-file=.env", "sh", "-c", script, find_program("psql")], login, folder) as process:
        wait_until("psql's user is replaced", lambda: len(users()) >= GENERATIONS, process)
    if not all(escape in url for url in (folder / "urls").read_text().split() for escape in ("%40", "%2F", "%23", "%25")):
        raise SystemExit("the password policy wasn't applied")
    if "LEASE_NOT_REVOKED" in (folder / "stderr").read_text():
        raise SystemExit("baokit warned about a user that its logout revokes")
    wait_until("the users are dropped", lambda: not users() & set(postgres.sql("SELECT rolname FROM pg_roles")))
    print(f"psql ran as {len(users())} users")


def get(port: int, tls: ssl.SSLContext) -> tuple[bytes | None, str]:
    """Returns nginx's verified certificate and its response."""
    with closing(http.client.HTTPSConnection("127.0.0.1", port, context=tls, timeout=60)) as connection:
        connection.request("GET", "/")
        return connection.sock.getpeercert(binary_form=True), connection.getresponse().read().decode()


def run_nginx(baokit: str, nginx: str, openbao: OpenBao, folder: Path) -> None:
    openbao.request("POST", "sys/mounts/pki", type="pki")
    ca = openbao.request("POST", "pki/root/generate/internal", common_name="CA", key_type="ec", ttl="1h")["certificate"]
    openbao.request("POST", "pki/roles/web", allow_any_name=True, key_type="ec")
    openbao.request("POST", "secret/data/web", data={"password": PASSWORD})
    port = free_port()
    (folder / "nginx.tpl").write_text(NGINX.replace("PORT", str(port)))
    files = [f"--file=./{key}={CERTIFICATE}#{key}" for key in ("certificate", "private_key")]
    command = [baokit, "run", "--template=nginx.tpl=nginx.conf", *files, "--watch", "--interval=1s"]
    command += ["--", nginx, "-p", str(folder), "-c", "nginx.conf", "-e", "stderr"]
    tls, pid = ssl.create_default_context(cadata=ca), folder / "nginx.pid"
    seen: set[tuple[bytes | None, str]] = set()

    def has_served(count: int, password: str) -> bool:
        try:
            seen.add(get(port, tls))
        except (ConnectionResetError, ssl.SSLEOFError):
            # During a reload, an old worker may close a connection that it has just accepted.
            seen.add(get(port, tls))
        return len({certificate for certificate, _ in seen}) >= count and password in {body for _, body in seen}

    with supervise(command, openbao.environment | {"BAO_TOKEN": openbao.root_token}, folder) as process:
        wait_until("nginx listens", pid.exists, process)
        wait_until("nginx has the password", lambda: has_served(1, PASSWORD), process)
        master = pid.read_text()
        openbao.request("POST", "secret/data/web", data={"password": f'new "{PASSWORD}";'})
        wait_until("nginx has new secrets", lambda: has_served(GENERATIONS, f'new "{PASSWORD}";'), process)
        if pid.read_text() != master:
            raise SystemExit("nginx was restarted instead of reloaded")
    if left := [name for name in ("nginx.conf", "certificate", "private_key") if (folder / name).exists()]:
        raise SystemExit(f"these files weren't removed: {left}")
    print(f"nginx served {len(seen)} combinations of certificate and password")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("baokit", type=os.path.abspath)
    parser.add_argument("nginx", type=os.path.abspath)
    given = parser.parse_args()
    with (
        start_server() as openbao,
        tempfile.TemporaryDirectory() as psql_folder,
        tempfile.TemporaryDirectory() as nginx_folder,
        ThreadPoolExecutor() as threads,
    ):
        nginx = threads.submit(run_nginx, given.baokit, given.nginx, openbao, Path(nginx_folder))
        with start_postgres() as postgres:
            run_psql(given.baokit, openbao, postgres, Path(psql_folder))
        nginx.result()
    print("applications: ok")


if __name__ == "__main__":
    main()
