"""Sends the requests of the shared flows to Vault and to OpenBao, and compares the responses.

The flows script their responses, so their steps can't run on a real server. Their requests are exactly those that
every language sends.
"""

import json
import re
from pathlib import Path
from typing import Any

from vault_harness import Server, server, wait_until

FLOWS = Path(__file__).parents[1] / "vectors" / "flows"
# Other requests would seal the server or revoke the token, or need a database.
REPLAYED = re.compile(r"/v1/(secret/|transit/|pki/issue/|sys/internal/ui/mounts/secret|auth/token/lookup-self)")
# The fields that only OpenBao returns.
MISSING = {"current_metadata_version", "metadata_cas_required", "not_before"}


def requests() -> list[tuple[str, str, Any]]:
    cases = [case for file in sorted(FLOWS.glob("*.json")) for case in json.loads(file.read_text())["cases"]]
    exchanges = [exchange for case in cases for exchange in case.get("exchanges", [])]
    found = [(it["method"], it["target"], it.get("body")) for it in exchanges if REPLAYED.match(it["target"])]
    # `$contains` and `$between` are patterns, not bodies.
    # Vault ignores `metadata_cas`, so it would apply changes that OpenBao rejects. baokit never sends it there.
    return [request for request in found if not re.search(r'"\$|"metadata_cas"', json.dumps(request[2]))]


def prepare(one: Server) -> None:
    for engine in ["transit", "pki"]:
        one.call("POST", f"sys/mounts/{engine}", type=engine)
    one.call("POST", "transit/keys/orders", type="aes256-gcm96")
    one.call("POST", "pki/root/generate/internal", common_name="CA", key_type="ec", ttl="720h")
    one.call("POST", "pki/roles/web", allow_any_name=True, key_type="ec", ttl="1h")
    wait_until(lambda: one.send("GET", "/v1/secret/data/ready")[0] == 404)


def fields(response: dict[str, Any] | None) -> set[str]:
    data = (response or {}).get("data") or {}
    return {*data, *(f"metadata.{name}" for name in data.get("metadata") or {})}


def outcome(status: int, response: dict[str, Any] | None) -> tuple[object, ...]:
    data = (response or {}).get("data") or {}
    return status, *(data.get(name) for name in ["data", "version", "current_version", "type", "options"])


def is_known(target: str, ours: tuple[int, Any], theirs: tuple[int, Any]) -> bool:
    """Vault treats a scan as a read. For a missing folder, its warning about `limit` turns the 404 into a 200."""
    return "scan=true" in target or ("limit=" in target and ours[0] == 404 and theirs[0] == 200 and not theirs[1]["data"])


def test_vault_responds_to_the_shared_flows_like_openbao() -> None:
    differences, missing, replayed = [], set(), requests()
    with server("vault") as vault, server("openbao") as openbao:
        prepare(vault)
        prepare(openbao)
        for request in replayed:
            ours, theirs = openbao.send(*request), vault.send(*request)
            if is_known(request[1], ours, theirs):
                continue
            if outcome(*ours) != outcome(*theirs):
                differences.append((request, ours, theirs))
            missing |= fields(ours[1]) - fields(theirs[1])
    assert len(replayed) > 300
    assert (differences, missing) == ([], MISSING)
