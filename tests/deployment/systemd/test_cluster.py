"""The life of the cluster of docs/production.md, in order: snapshots by timer, a reboot, upgrades and a disaster."""

import json
from pathlib import Path

import lab_share
import pytest
from lab_hosts import Host, wait_for
from lab_operator import PRODUCTION, Operator, block

# The page replaces the node 2 with 4.
NODES = (1, 3, 4)
SNAPSHOTS = "/var/lib/openbao-snapshots"
STAMP = "/var/lib/prometheus/node-exporter/openbao-snapshot.prom"
# The settings that `DynamicUser=yes` implies.
RESTRICTIONS = ("NoNewPrivileges", "PrivateTmp", "ProtectHome", "ProtectSystem", "RemoveIPC", "RestrictSUIDSGID")
EVERY_SECOND = "[Timer]\nOnCalendar=*:*:*\nRandomizedDelaySec=0\nAccuracySec=1s\n"
PROMETHEUS = """
global: { scrape_interval: 1s, evaluation_interval: 1s }
rule_files: [/share/examples/deploy/snapshot-alerts.yaml]
scrape_configs: [{ job_name: node, static_configs: [{ targets: ["openbao-1.internal:9100"] }] }]
"""
# Three people run the one line that unseals a node.
KEY_HOLDERS = """
bao() {
  if [ "$2" = unseal ]; then local host=${3%.internal*}; unseal ${host##*-}; else command bao "$@"; fi
}
"""
# Only those people have the keys, and they watch for a sealed node.
HAND_OUT_KEYS = """
mkdir holders; mv init.json holders
for _ in $(seq 200); do
  for n in 1 3 4; do
    bao read -address=https://openbao-$n.internal:8200 -field=sealed sys/seal-status | grep -q false || (cd holders; unseal $n)
  done
  sleep 3
done > /dev/null 2>&1 &
"""


@pytest.fixture
def first(hosts: dict[str, Host]) -> Host:
    return hosts["openbao-1"]


def snapshots(host: Host) -> set[str]:
    return set(host.attempt(f"cd {SNAPSHOTS} && ls *.snap").stdout.split())


def processes(hosts: dict[str, Host]) -> list[str]:
    return [hosts[f"openbao-{node}"].unit("openbao", "MainPID") for node in NODES]


def statuses(operator: Operator) -> set[tuple[str, str]]:
    return {(operator.seal_status(node, "version"), operator.seal_status(node, "sealed")) for node in NODES}


def test_node_is_not_set_up_after_a_failed_install(operator: Operator, hosts: dict[str, Host]) -> None:
    assert operator.paste("node 4 1.0.0").returncode != 0
    assert hosts["openbao-4"].unit("openbao", "LoadState") == "not-found"


def test_node_is_replaced(operator: Operator) -> None:
    operator.follow("ha-cluster remove")
    assert statuses(operator) == {("2.6.1", "false")}


def test_audit_log_is_reopened_after_logrotate(operator: Operator, first: Host) -> None:
    request = "bao secrets list -address=https://openbao-1.internal:8200; bao token lookup -address=https://openbao-1.internal:8200"
    operator.run(request)
    first.run("logrotate --force /etc/logrotate.d/openbao; test -s /var/log/openbao/audit.log.1")
    wait_for("a new log", lambda: operator.run(request) and first.attempt("test -s /var/log/openbao/audit.log").returncode == 0)


def test_timer_saves_snapshots(operator: Operator, first: Host) -> None:
    operator.follow("bao policy write snapshot")
    before = snapshots(first)
    assert len(before) == 1
    operator.run("bao kv put -mount=secret app/last value=saved")

    first.write("/run/systemd/system/openbao-snapshot.timer.d/sooner.conf", EVERY_SECOND)
    first.run("systemctl daemon-reload; systemctl restart openbao-snapshot.timer")
    wait_for("a snapshot", lambda: snapshots(first) - before)
    first.run("rm -r /run/systemd/system/openbao-snapshot.timer.d; systemctl daemon-reload")
    wait_for("the unit", lambda: first.unit("openbao-snapshot") == "inactive")


def test_snapshots_are_copied(operator: Operator, first: Host) -> None:
    saved = snapshots(first)
    operator.follow("rsync")
    assert set(operator.run("find snapshots -type f -size +1k -printf '%f\n'").split()) >= saved


@pytest.mark.parametrize("folder", [SNAPSHOTS, f"{SNAPSHOTS}/"])
def test_tar_copies_the_snapshots(first: Host, folder: str) -> None:
    saved = snapshots(first)
    assert saved and {Path(name).name for name in first.run(f"tar c {folder} | tar t").split()} >= saved


def test_snapshots_and_nodes_are_closed_to_each_other(first: Host) -> None:
    user = first.unit("openbao-snapshot", "User")
    first.run(f"runuser -u {user} -- test -r {SNAPSHOTS}")
    assert first.attempt(f"runuser -u openbao -- test -r {SNAPSHOTS}").returncode == 1
    assert first.attempt(f"runuser -u {user} -- test -r /opt/openbao/tls/tls.key").returncode == 1


def test_snapshots_and_restrictions_survive_the_upgrade_from_a_dynamic_user(operator: Operator, hosts: dict[str, Host]) -> None:
    host, unit = hosts["openbao-3"], "openbao-snapshot"
    # The unit of baokit 0.10.
    dynamic = f"sed -E -i.new 's/^User=.*/DynamicUser=yes/; /^({'|'.join(RESTRICTIONS)})=/{{/ProtectHome/!d}}' {unit}.service"
    operator.run(f"{dynamic}; timer 3; mv {unit}.service.new {unit}.service")
    host.run(f"test -L {SNAPSHOTS}; userdel openbao-backup; sha256sum {SNAPSHOTS}/*.snap > /root/sums")
    before = snapshots(host)
    implied = {name: host.unit(unit, name) for name in RESTRICTIONS}

    # A snapshot's name has whole seconds.
    operator.run("sleep 1; timer 3")
    host.run(f"test ! -L {SNAPSHOTS}; runuser -u openbao-backup -- sha256sum --check < /root/sums")
    assert snapshots(host) > before
    assert {name: host.unit(unit, name) for name in RESTRICTIONS} == implied
    host.run(f"systemctl disable --now {unit}.timer")


def test_alert_notices_that_snapshots_have_ended(operator: Operator, first: Host) -> None:
    def query(path: str) -> dict[str, list[object]]:
        return json.loads(operator.host.attempt(f"curl -fs 'http://127.0.0.1:9090/api/v1/{path}'").stdout or "{}").get("data", {})

    first.run("systemctl start prometheus-node-exporter")
    operator.host.write("/etc/prometheus/prometheus.yml", PROMETHEUS)
    operator.host.run("systemctl start prometheus")
    wait_for("a scrape", lambda: query("query?query=node_textfile_mtime_seconds").get("result"))
    wait_for("no alert", lambda: query("alerts") == {"alerts": []})

    secret_id = first.run("sed -n s/^OPENBAO_SECRET_ID=//p /etc/openbao/snapshot.env")
    operator.run(f"bao write auth/approle/role/snapshot/secret-id/destroy secret_id={secret_id}")
    wait_for("a failed snapshot", lambda: first.attempt("systemctl start openbao-snapshot").returncode != 0)
    first.run(f"touch --date='-4 hours' {STAMP}; ! systemctl start openbao-snapshot")
    wait_for("the alert", lambda: "OpenBaoSnapshotMissing" in str(query("alerts")))

    operator.run("timer 1")
    wait_for("the alert to end", lambda: query("alerts") == {"alerts": []})
    operator.host.run("systemctl stop prometheus")


def test_nodes_and_timer_return_after_a_reboot(operator: Operator, hosts: dict[str, Host], first: Host) -> None:
    for step in (Host.halt, Host.boot):
        for node in NODES:
            step(hosts[f"openbao-{node}"])
    operator.run("unseal 1; unseal 3; unseal 4; settled 3")
    assert first.unit("openbao-snapshot.timer") == "active"
    first.run("systemctl start openbao-snapshot")


def test_script_of_ha_cluster_installs_before_it_stops_a_node(operator: Operator, hosts: dict[str, Host], share: Path) -> None:
    plan = "ha-cluster upgrade --url $BAO_ADDR --version 2.6.2"
    script = wait_for("a healthy cluster", lambda: operator.paste(plan).stdout)
    before = processes(hosts)
    assert operator.paste(KEY_HOLDERS + script).returncode != 0
    assert (processes(hosts), statuses(operator)) == (before, {("2.6.1", "false")})

    lab_share.publish(share, "2.6.2")
    done = operator.paste(KEY_HOLDERS + script)
    assert done.returncode == 0, done.stdout + done.stderr
    assert statuses(operator) == {("2.6.2", "false")}


def test_page_stops_at_a_failed_install(operator: Operator, hosts: dict[str, Host]) -> None:
    before = processes(hosts)
    assert operator.paste(block(PRODUCTION, "ha-cluster upgrade")).returncode != 0
    assert processes(hosts) == before


def test_install_restarts_no_node(operator: Operator, hosts: dict[str, Host], share: Path) -> None:
    lab_share.publish(share, "2.7.2")
    before = processes(hosts)
    operator.run("package 3 2.7.2")
    assert processes(hosts) == before
    # This is what the install would have done.
    assert "openbao.service" in hosts["openbao-3"].run("needrestart -b -r l")


def test_page_upgrades_after_the_keys_were_handed_out(operator: Operator) -> None:
    operator.run(f"{HAND_OUT_KEYS}{block(PRODUCTION, 'ha-cluster upgrade')}kill $!; mv holders/init.json .")
    assert statuses(operator) == {("2.7.2", "false")}


def test_copied_snapshot_restores_lost_hosts_with_their_timer(operator: Operator, hosts: dict[str, Host], first: Host) -> None:
    for step in (Host.erase, Host.boot):
        for node in NODES:
            step(hosts[f"openbao-{node}"])
    operator.run("cp $(ls snapshots/*.snap | tail -1) openbao.snap")
    operator.follow("restore -force", "lost with the hosts")
    read = "bao kv get -mount=secret -field=value app/last"
    assert wait_for("the load balancer", lambda: operator.paste(read).stdout) == "saved"
    assert first.unit("openbao-snapshot.timer") == "active"
    assert snapshots(first)
