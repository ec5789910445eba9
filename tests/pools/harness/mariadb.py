"""Checks pools on MariaDB: across replacements, after a revocation, and with a credential that expires in an outage."""

import argparse
import os
import pwd
import shlex
import subprocess
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from behaviour import HOUR, OUTAGE_LIMIT, succeed, wait_until, warm_up
from database_roles import create_role
from openbao_server import OpenBao, start_server
from pool_driver import TIMEOUT, Driver
from ports import free_port

if TYPE_CHECKING:
    from collections.abc import Iterator

TTL = 12
SETUP = """
CREATE USER admin@'%' IDENTIFIED BY 'admin';
GRANT ALL ON *.* TO admin@'%' WITH GRANT OPTION;
CREATE DATABASE shop;
CREATE TABLE shop.items AS SELECT 1 AS id;
"""
STATEMENTS = {
    "creation_statements": "CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}'; GRANT ALL ON shop.* TO '{{name}}'@'%'",
    "revocation_statements": "DROP USER IF EXISTS '{{name}}'@'%'",
}


@contextmanager
def start_mariadb() -> Iterator[int]:
    """Starts a temporary server on 127.0.0.1, and yields its port."""
    with tempfile.TemporaryDirectory() as folder:
        port, setup = free_port(), Path(folder, "setup.sql")
        setup.write_text(SETUP)
        common = ["--no-defaults", f"--datadir={folder}/data", f"--user={pwd.getpwuid(os.geteuid()).pw_name}"]
        subprocess.run(["mariadb-install-db", *common, "--skip-test-db"], check=True, capture_output=True, timeout=TIMEOUT)
        options = ["--bind-address=127.0.0.1", f"--port={port}", f"--socket={folder}/socket", f"--init-file={setup}"]
        command = ["/usr/sbin/mariadbd", *common, *options, "--skip-name-resolve", f"--log-error={folder}/log"]
        with subprocess.Popen(command) as server:
            try:
                yield port
            finally:
                server.terminate()


def configure(openbao: OpenBao, port: int) -> None:
    openbao.request("POST", "sys/auth/pools", type="approle")
    openbao.request("POST", "sys/mounts/database", type="database")
    url = f"{{{{username}}}}:{{{{password}}}}@tcp(127.0.0.1:{port})/"
    config = {"plugin_name": "mysql-database-plugin", "username": "admin", "password": "admin", "allowed_roles": "*"}
    # The request is retried until the server has started. `create_role` expects this connection's name.
    openbao.request("POST", "database/config/postgres", connection_url=url, **config)


def check(openbao: OpenBao, driver: Driver) -> None:
    warm_up(driver)

    def has_been_replaced_twice() -> bool:
        succeed(driver, "query")
        return len(driver.users) > 2

    wait_until(has_been_replaced_twice, TIMEOUT, "the user wasn't replaced twice")

    openbao.request("POST", f"sys/leases/revoke-prefix/database/creds/{driver.role}", sync=True)
    before = set(driver.users)
    wait_until(lambda: not driver.batch("reconnect") and driver.users != before, OUTAGE_LIMIT, "it didn't recover")

    openbao.request("POST", "sys/seal")
    time.sleep(TTL)
    for command in ("query", "reconnect", "query"):
        succeed(driver, command)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pool", nargs=3, action="append", default=[], metavar=("NAME", "URL", "COMMAND"))
    for name, url, command in parser.parse_args().pool:
        with start_mariadb() as port, start_server() as openbao, ExitStack() as stack:
            configure(openbao, port)
            env = os.environ | create_role(openbao, "app", TTL, TTL, HOUR)
            openbao.request("POST", "database/roles/app", **STATEMENTS)
            env["POOL_URL"] = url.format(database=f"127.0.0.1:{port}/shop")
            env["POOL_QUERY"] = "SELECT user() FROM items"
            driver = Driver(name, "app", shlex.split(command), env)
            stack.callback(driver.kill)
            check(openbao, driver)
            print(f"{name}: {len(driver.users)} users", flush=True)
    print("mariadb: ok")


if __name__ == "__main__":
    main()
