"""The unit of docs/command/systemd.md, with applications that notify systemd."""

import re
import time
from collections.abc import Iterator
from uuid import uuid4

import pytest
from children import ROOT
from lab_hosts import Host, wait_for
from lab_operator import Operator, block

REDIS = 'exec redis-server --supervised systemd --bind 127.0.0.1 --save "" --dir /tmp --requirepass "$PASSWORD"'
HAPROXY = "exec haproxy -Ws -f /etc/app.cfg"
HAPROXY_CONFIG = """
defaults
  mode http
  timeout client 5s
frontend app
  bind 127.0.0.1:8080
  http-request return status 200 content-type text/plain string "$PASSWORD"
"""
# Prints the password that the running application has.
SERVED = {
    REDIS: "redis-cli --no-auth-warning -a {0} echo {0}",
    HAPROXY: "curl -s http://127.0.0.1:8080",
}
STOP_TIMEOUT = 3
STARTS = 30
# systemd's own rule for /tmp, which Debian 12 turns off.
STOCK_CLEANING = "q /tmp 1777 root root 10d\n"
# What the manual leaves to the application. systemd's default for stopping is 90 s.
OWN_SETTINGS = f"""[Service]
Type=notify
TimeoutStopSec={STOP_TIMEOUT}
ExecReload=/bin/kill -USR2 $MAINPID
{{}}
[Install]
WantedBy=multi-user.target
"""


class Application:
    def __init__(self, host: Host, operator: Operator) -> None:
        self.host, self.operator, self.script = host, operator, ""
        self.settings = dict(line.split("=", 1) for line in operator.run("grep ^OPENBAO_ app.env").splitlines())
        self.settings |= {"OPENBAO_CACERT": "/etc/ca.crt", "PASSWORD": "'openbao+kv2://secret/app/login#password'"}
        self.password = self.change_secret()

    def install(self, script: str, unit: str | None = None, more: str = "") -> None:
        self.script = script
        unit = unit or block("docs/command/systemd.md", "ExecStart=")
        # The default interval is 30 s.
        self.host.write("/etc/systemd/system/app.service", unit.replace("--watch", "--watch --interval 1s"))
        self.host.write("/etc/systemd/system/app.service.d/own.conf", OWN_SETTINGS.format(more))
        self.host.write("/usr/local/bin/app", f"#!/bin/sh\n{script}\n", 0o755)
        self.host.write("/etc/app.cfg", HAPROXY_CONFIG)
        self.host.write("/etc/ca.crt", self.operator.run("cat ca.crt"))
        self.host.write("/etc/app.env", "".join(f"{name}={value}\n" for name, value in self.settings.items()))
        self.host.run("systemctl daemon-reload")

    def change_secret(self) -> str:
        self.password = uuid4().hex
        self.operator.run(f"bao kv put -mount=secret app/login password={self.password}")
        return self.password

    def wait_until_current(self) -> None:
        (served,) = (command for script, command in SERVED.items() if self.script.endswith(script.removeprefix("exec")))
        wait_for("the new password", lambda: self.host.attempt(served.format(self.password)).stdout.strip() == self.password)

    def state(self) -> list[str]:
        return [self.host.unit("app", name) for name in ("ActiveState", "MainPID", "NRestarts")]


@pytest.fixture
def app(hosts: dict[str, Host], operator: Operator) -> Iterator[Application]:
    yield Application(hosts["app"], operator)
    hosts["app"].run("systemctl disable --now app; systemctl reset-failed")


@pytest.mark.parametrize(
    ("script", "more"),
    [
        pytest.param(REDIS, "", id="Redis"),
        pytest.param(HAPROXY, "", id="HAProxy"),
        pytest.param(REDIS, "DynamicUser=yes", id="dynamic user"),
        pytest.param(REDIS, "ProtectSystem=strict", id="no writable folder"),
        pytest.param(REDIS.replace("exec", "exec setpriv --reuid=redis --regid=redis --clear-groups"), "", id="other user"),
    ],
)
def test_unit_stays_up_when_a_secret_changes(app: Application, script: str, more: str) -> None:
    app.install(script, more=more)
    app.host.run("systemctl start app")
    before = app.state()
    app.change_secret()
    app.wait_until_current()
    time.sleep(STOP_TIMEOUT + 1)
    assert app.state() == before
    app.host.run("systemctl stop app")
    assert app.host.unit("app", "Result") == "success"


def test_reload_waits_for_a_restart(app: Application) -> None:
    # The signal of a reload would kill the shell while it sleeps.
    app.install(f"touch /run/starting; sleep 2; rm /run/starting; {HAPROXY}")
    app.host.run("systemctl start app")
    before = app.state()
    app.change_secret()
    app.host.run("timeout 60 sh -c 'until [ -e /run/starting ]; do sleep 0.05; done'; systemctl reload app")
    app.wait_until_current()
    wait_for("the reload", lambda: app.host.unit("app") != "reloading")
    assert app.state() == before


def test_watchdog_is_served_across_a_restart(app: Application) -> None:
    pings = "for _ in $(seq 600); do systemd-notify WATCHDOG=1; sleep 0.2; done"
    app.install(f'echo "$PASSWORD" > /run/seen; systemd-notify --ready; {pings}', more="WatchdogSec=5")
    app.host.run("systemctl start app")
    before = app.state()
    app.change_secret()
    wait_for("the new password", lambda: app.host.run("cat /run/seen") == app.password)
    time.sleep(6)
    assert app.state() == before


@pytest.mark.parametrize("more", ["", "PrivateTmp=yes"], ids=["shared", "private"])
def test_files_and_socket_survive_the_cleaning_of_tmp(app: Application, more: str) -> None:
    unit = block("docs/command/systemd.md", "ExecStart=")
    unit = unit.replace("--watch", "--watch --file KEY=openbao+kv2://secret/app/login#password")
    app.install(f'touch /tmp/unlocked; cp "$KEY" /run/seen; {HAPROXY}', unit, more)
    app.host.write("/etc/tmpfiles.d/tmp.conf", STOCK_CLEANING)
    app.host.run("systemctl start app")
    before = app.state()
    app.host.run("NO_FAKE_STAT=1 faketime '+11 days' systemd-tmpfiles --clean --prefix=/tmp")
    in_unit = f"nsenter --mount --target={app.host.unit('app', 'MainPID')}"
    assert app.host.attempt(f"{in_unit} test -e /tmp/unlocked").returncode != 0
    assert app.host.run(f"{in_unit} sh -c 'cat /tmp/baokit-*/KEY'") == app.password

    app.change_secret()
    app.wait_until_current()
    assert app.host.run("cat /run/seen") == app.password
    app.host.run("timeout 30 systemctl reload app")
    wait_for("the reload", lambda: app.host.unit("app") != "reloading")
    assert app.state() == before


def test_unit_starts_through_a_lagging_standby(app: Application) -> None:
    assert app.operator.run("bao status -format=json | jq -r .version").startswith("2.6.")
    peers = "bao operator raft list-peers -format=json | jq -r '.data.config.servers[] | select(.leader | not) | .address'"
    standby = app.operator.run(peers).splitlines()[0].partition(":")[0]
    app.settings["OPENBAO_URL"] = f"https://{standby}:8200"
    # Without the mounts, the command's first request after its login looks them up.
    app.settings.pop("TENANT_ALLOWED_MOUNTS", None)
    app.install("systemd-notify --ready; exec sleep 600")
    for _ in range(STARTS):
        app.host.run("systemctl reset-failed; systemctl restart app")


def test_rejected_login_is_not_repeated(app: Application) -> None:
    app.settings["OPENBAO_SECRET_ID"] = str(uuid4())
    app.install(REDIS)
    assert app.host.attempt("systemctl start app").returncode != 0
    assert [app.host.unit("app", name) for name in ("ActiveState", "ExecMainStatus", "NRestarts")] == ["failed", "4", "0"]


def test_replaced_credential_needs_a_restart(app: Application) -> None:
    page = (ROOT / "docs" / "guide" / "login.md").read_text()
    lines = re.findall(r"`((?:LoadCredential|Environment)=[^`]+)`", page)
    source = lines[0].partition(":")[2]
    old = app.settings.pop("OPENBAO_SECRET_ID")
    app.host.write(source, old, 0o600)
    app.install(REDIS, more="\n".join(lines))
    app.host.run("systemctl start app")

    new = app.operator.run("bao write -f -field=secret_id auth/approle/role/app/secret-id")
    app.host.write(source, new, 0o600)
    process = "$(systemctl show --value --property=MainPID app)"
    loaded = f"nsenter --mount --target={process} cat /run/credentials/app.service/secret_id"
    assert app.host.run(loaded) == old
    app.host.run("systemctl restart app")
    assert app.host.run(loaded) == new
    app.wait_until_current()


def test_unit_starts_once_the_cluster_is_unsealed_after_a_reboot(app: Application, hosts: dict[str, Host]) -> None:
    app.install(REDIS)
    app.host.run("systemctl enable --now app")
    rebooted = [hosts[name] for name in ("openbao-1", "openbao-2", "openbao-3", "app")]
    for step in (Host.halt, Host.boot):
        for host in rebooted:
            step(host)
    wait_for("a failed start", lambda: app.host.unit("app", "NRestarts") != "0")
    app.operator.run("unseal 1; unseal 2; unseal 3; settled 3")
    app.wait_until_current()
    wait_for("the unit", lambda: app.host.unit("app") == "active")
