"""`python -m baokit` prints the expected output and no credentials."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from baokit.testing import DevServer

URI = "openbao+kv2://team/kv/app/api?version=3#token"


def main(arguments: list[str]) -> int:
    return subprocess.run([sys.executable, "-m", "baokit", *arguments], timeout=60, check=False).returncode


def test_quickstart_succeeds_without_configured_server() -> None:
    done = subprocess.run([sys.executable, "-m", "baokit", "quickstart"], capture_output=True, text=True, timeout=60, check=True)
    assert "version 1 -> 2" in done.stdout
    assert done.stderr == ""


def test_quickstart_ignores_configured_server(baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OPENBAO_URL", baokit_server.url)
    monkeypatch.setenv("OPENBAO_TOKEN", baokit_server.root_token)
    assert main(["quickstart"]) == 0
    assert not baokit_server.requests


def test_resolve_sends_no_request(
    baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    settings = {"URL": baokit_server.url, "TOKEN": "canary", "HTTP_PROXY": "http://user:canary@proxy.example:3128"}
    for name, value in settings.items():
        monkeypatch.setenv(f"OPENBAO_{name}", value)
    monkeypatch.setenv("TENANT_ALLOWED_MOUNTS", "secret,team/kv")
    assert main(["resolve", URI]) == 0
    output = capfd.readouterr().out
    words = output.split()
    assert {"openbao+kv2://team/kv/app/api#token?version=3", "team/kv", "app/api", "team/kv/data/app/api"} <= set(words)
    assert "canary" not in output
    assert main(["resolve", "openbao+kv2://other/app"]) == 1
    assert "TENANT_MOUNT_MISMATCH" in capfd.readouterr().err
    assert main(["resolve", "openbao+kv2://secret"]) == 1
    assert baokit_server.requests == []


def test_doctor_reports_findings_for_server_and_env_file(
    baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    settings = tmp_path / "app.env"
    settings.write_text("OPENBAO_URL=https://openbao.internal:8200\r\nOPENBAO_TOKEN=canary\r\nVAULT_VERIFY_SSL=no\r\n")
    assert main(["doctor"]) == 2
    assert "OPENBAO_URL" in capfd.readouterr().err
    assert main(["doctor", "--env-file", str(settings)]) == 1
    output = capfd.readouterr().out
    assert "TLS_NOT_VERIFIED" in output
    assert "canary" not in output
    monkeypatch.setenv("OPENBAO_TOKEN", baokit_server.root_token)
    assert main(["doctor", "--json", "--url", baokit_server.url, "--snapshots", str(tmp_path)]) in (1, 2)
    report = json.loads(capfd.readouterr().out)
    assert {"PLAIN_HTTP", "SNAPSHOT_NONE"} <= {finding["code"] for finding in report["findings"]}
    assert main(["doctor", "--env-file", str(tmp_path / "missing")]) == 2


SCRIPT = Path(sys.executable).with_name("baokit")
ENTRY_POINTS = pytest.mark.parametrize("baokit", [[SCRIPT], [sys.executable, "-m", "baokit"]], ids=["script", "module"])
# The suite may have inherited ignored signals.
DEFAULT_SIGNALS = ["env", "--default-signal"]


@ENTRY_POINTS
def test_usage_error_exits_with_2(baokit: list[str]) -> None:
    done = subprocess.run([*baokit, "unknown"], capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stdout) == (2, "")
    assert "Usage: baokit" in done.stderr


@ENTRY_POINTS
def test_ctrl_c_stops_command(baokit: list[str]) -> None:
    with subprocess.Popen([*DEFAULT_SIGNALS, *baokit, "dev-server"], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as server:
        try:
            assert server.stdout and server.stdout.readline().startswith(b"listening on")
            server.send_signal(signal.SIGINT)
            assert server.communicate(timeout=60) == (b"", b"")
            assert server.returncode == -signal.SIGINT
        finally:
            server.kill()


@ENTRY_POINTS
@pytest.mark.parametrize("mode", [[], ["--dev"]], ids=["exec", "supervised"])
@pytest.mark.parametrize("name", ["INT", "PIPE", "XFSZ"])
def test_child_of_run_has_default_signal_actions(baokit: list[str], mode: list[str], name: str, baokit_server: DevServer) -> None:
    command = [*DEFAULT_SIGNALS, *baokit, "run", *mode, "--", "sh", "-c", f"ulimit -c 0; kill -{name} $$"]
    done = subprocess.run(command, env={**os.environ, **baokit_server.env}, timeout=60, check=False)
    number = signal.Signals[f"SIG{name}"]
    assert done.returncode in (-number, 128 + number)


def test_run_exits_with_status_of_child(baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in baokit_server.env.items():
        monkeypatch.setenv(name, value)
    assert main(["run", "--", "sh", "-c", "exit 7"]) == 7


def test_warnings_have_format_of_binary(monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> None:
    for name, value in {"OPENBAO_URL": "https://127.0.0.1:1", "OPENBAO_TOKEN": "canary", "BAO_SKIP_VERIFY": "true"}.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("TENANT_ALLOWED_MOUNTS", "team/kv")
    assert main(["resolve", URI]) == 0
    assert capfd.readouterr().err.count("baokit: warning: ") == 1
