"""Runs the commands of docs/guide/django.md: the example under `gunicorn --preload`, while its users are replaced."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path

from database_roles import POLICY, SWITCHING_ROLE, create_role
from openbao_server import OpenBao
from postgres_server import Postgres

ROOT = Path(__file__).resolve().parents[3]
COMMANDS, OFFLINE = re.findall(r"^```sh\n(.*?)^```", (ROOT / "docs/guide/django.md").read_text(), re.MULTILINE | re.DOTALL)
# A replacement starts when a third of the TTL is left, so a busy machine has 4 s for it.
TTL = 12
# With two workers, one of them has then had three replacements.
USERS = 7
LIMIT = 180
SETTINGS = {"pooled": "mysite.settings", "persistent": "persistent_settings"}


@contextmanager
def gunicorn(env: dict[str, str], log: Path) -> Iterator[int]:
    """Runs the guide's commands, and yields the port. Stops gunicorn with SIGTERM."""
    script = COMMANDS.replace("\npython ", f'\n"{sys.executable}" ').replace("\ngunicorn ", "\nexec gunicorn ")
    # gunicorn inherits the socket, so no other process can take its port, and early requests wait in its backlog.
    with socket.create_server(("127.0.0.1", 0)) as listener, log.open("a") as output:
        port, descriptor = listener.getsockname()[1], listener.fileno()
        env = env | {"GUNICORN_CMD_ARGS": f"--bind=fd://{descriptor} --threads=2 --no-control-socket"}
        process = subprocess.Popen(["sh", "-ec", script], cwd=ROOT, env=env, stdout=output, stderr=output, pass_fds=[descriptor])
    with process:
        try:
            yield port
        finally:
            process.send_signal(signal.SIGTERM)
            with suppress(subprocess.TimeoutExpired):
                process.wait(LIMIT)
            process.kill()
            print(log.read_text())
    assert process.returncode == 0


def visit(port: int) -> dict[str, object]:
    with closing(HTTPConnection("127.0.0.1", port, timeout=LIMIT)) as connection:
        connection.request("GET", "/")
        response = connection.getresponse()
        assert response.status == 200
        return json.load(response)


def serve_twice(postgres: Postgres, env: dict[str, str], log: Path) -> None:
    visits, users, deadline = 0, set(), time.monotonic() + LIMIT
    with gunicorn(env, log) as port, ThreadPoolExecutor(4) as threads:
        while len(users) < USERS:
            assert time.monotonic() < deadline, users
            users |= {response["user"] for response in threads.map(visit, [port] * 4)}
            visits += 4
            time.sleep(0.1)
    with gunicorn(env, log) as port:
        assert visit(port)["visits"] == visits + 1
    assert all(user.startswith("v-") for user in users)
    assert set(postgres.sql("SELECT tableowner FROM pg_tables WHERE schemaname = 'public'", env["PGDATABASE"])) == {"app"}
    assert "No migrations to apply" in log.read_text()
    assert not re.search("Traceback|ERROR|WARNING", log.read_text())
    print(f"{env['PGDATABASE']}: {visits} requests by {len(users)} users")


def test_example_survives_replacements_and_leaves_no_user(openbao: OpenBao, postgres: Postgres, tmp_path: Path) -> None:
    login = create_role(openbao, "app", TTL, TTL, 3600)
    del login["TENANT_ALLOWED_MOUNTS"]
    policy = POLICY.replace("ROLE", "app") + 'path "secret/data/django" { capabilities = ["read"] }'
    openbao.request("POST", "sys/policies/acl/app", policy=policy)
    openbao.request("POST", "secret/data/django", data={"secret_key": "a test key"})
    env = {name: os.environ[name] for name in ("PATH", "PYTHONPATH")} | {"PYTHONDONTWRITEBYTECODE": "1"}
    with ThreadPoolExecutor() as threads:
        runs = []
        for name, settings in SETTINGS.items():
            postgres.sql(f"CREATE DATABASE {name} OWNER app")
            own = env | postgres.environment() | login | {"PGDATABASE": name, "DJANGO_SETTINGS_MODULE": settings}
            runs.append(threads.submit(serve_twice, postgres, own, tmp_path / name))
        for run in runs:
            run.result()
    assert postgres.sql("SELECT rolname FROM pg_roles WHERE rolname LIKE 'v-%-app-%'") == []


def environment(openbao: OpenBao, postgres: Postgres, role: str) -> dict[str, str]:
    """Returns the variables of a project with its own role and database."""
    login = create_role(openbao, role, 3600, 3600, 3600)
    policy = POLICY.replace("ROLE", role) + 'path "secret/data/django" { capabilities = ["read"] }'
    openbao.request("POST", f"sys/policies/acl/{role}", policy=policy)
    openbao.request("POST", "secret/data/django", data={"secret_key": "a test key"})
    postgres.sql(f"CREATE DATABASE {role} OWNER app")
    env = {name: os.environ[name] for name in ("PATH", "PYTHONPATH")} | postgres.environment() | login
    own = {"PGDATABASE": role, "PYTHONDONTWRITEBYTECODE": "1", "DJANGO_SETTINGS_MODULE": "one_login_settings"}
    return env | own | {"TENANT_ALLOWED_MOUNTS": "secret,openbao+database:database"}


def manage(env: dict[str, str], *arguments: str) -> None:
    subprocess.run([sys.executable, "manage.py", *arguments], cwd=ROOT / "examples/django", env=env, check=True, timeout=LIMIT)


def test_switching_role_migrates_with_one_login_and_no_owner_role(openbao: OpenBao, postgres: Postgres) -> None:
    env = environment(openbao, postgres, "once")
    openbao.request("POST", "database/roles/once", **SWITCHING_ROLE)
    # `test --parallel` pickles the settings for each worker, unless it can fork.
    manage(env, "shell", "-c", "import pickle; from django.conf import settings; pickle.loads(pickle.dumps(settings.DATABASES))")

    openbao.request("POST", "auth/pools/role/once", secret_id_num_uses=1)
    manage(env | {"OPENBAO_SECRET_ID": openbao.request("POST", "auth/pools/role/once/secret-id")["secret_id"]}, "migrate")
    assert set(postgres.sql("SELECT tableowner FROM pg_tables WHERE schemaname = 'public'", "once")) == {"app"}
    assert postgres.sql("SELECT rolname FROM pg_roles WHERE rolname LIKE 'v-%-once-%'") == []


def test_uwsgi_workers_revoke_their_users_on_sigterm(openbao: OpenBao, postgres: Postgres, tmp_path: Path) -> None:
    env = environment(openbao, postgres, "uwsgi") | {"DJANGO_SETTINGS_MODULE": "uwsgi_settings"}
    manage(env, "migrate")
    log = tmp_path / "log"
    with socket.create_server(("127.0.0.1", 0)) as listener, log.open("w") as output:
        port, descriptor = listener.getsockname()[1], listener.fileno()
        command = ["uwsgi", f"--http-socket=fd://{descriptor}", "--master", "--processes=2", "--die-on-term", "-wmysite.wsgi"]
        server = subprocess.Popen(command, cwd=ROOT / "examples/django", env=env, stderr=output, pass_fds=[descriptor])
    try:
        for _ in range(8):
            visit(port)
        # uWSGI skips `atexit` in a worker that is still in a request, which ends just after it is logged.
        deadline = time.monotonic() + LIMIT
        while log.read_text().count("(HTTP/1.1 200)") < 8 and time.monotonic() < deadline:
            time.sleep(0.1)
        time.sleep(1)
    finally:
        server.terminate()
        with suppress(subprocess.TimeoutExpired):
            server.wait(LIMIT)
        server.kill()
    assert "panicked" not in log.read_text()
    assert postgres.sql("SELECT rolname FROM pg_roles WHERE rolname LIKE 'v-%-uwsgi-%'") == []


def test_checks_static_files_and_tests_need_no_server(tmp_path: Path) -> None:
    project = shutil.copytree(ROOT / "examples/django", tmp_path / "project")
    (project / "mysite/static").mkdir()
    (project / "mysite/static/site.css").touch()
    env = {name: os.environ[name] for name in ("PATH", "PYTHONPATH")}
    script = OFFLINE.replace("python ", f'"{sys.executable}" -B ')
    output = subprocess.check_output(["sh", "-ec", script], cwd=project, env=env, text=True, timeout=LIMIT)
    assert all(text in output for text in ("no issues", "1 static file copied", "1 passed")), output
