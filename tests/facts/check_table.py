"""Runs table.json on a real cluster of the version in the first argument. See README.md for the format."""

import base64
import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from fact_cluster import CLOSED, FactCluster, Response

Json = dict[str, Any]

TABLE = Path(__file__).with_name("table.json")
FUTURE_INDEX = 2**40
MAX_ATTEMPTS = 300


class Runner:
    def __init__(self, cluster: FactCluster, version: str) -> None:
        self._cluster = cluster
        self._version = version
        self._tokens = {"root": cluster.root_token}
        self._cluster_id = str(cluster.request("sys/health")["cluster_id"])
        self._last_index = 0

    def check(self, fact: Json) -> list[str]:
        """Runs the fact's steps, and returns how their responses differ from the expected ones."""
        steps = fact["steps"]
        if fact.get("concurrent"):
            with ThreadPoolExecutor(len(steps)) as pool:
                differences = list(pool.map(self._run, steps))
        else:
            differences = [self._run(step) for step in steps]
        return [difference for difference in differences if difference]

    def _run(self, step: Json) -> str | None:
        """Returns how the response differs from the expected one, or `None` if it doesn't."""
        if "do" in step:
            self._cluster.apply(step["do"])
            return None
        series = self._version.rpartition(".")[0]
        expected = step.get(self._version) or step.get(series) or step["expect"]
        body = json.dumps(step["body"]).encode() if "body" in step else None
        for _ in range(MAX_ATTEMPTS if step.get("eventually") else 1):
            response = self._cluster.send(step["at"], step["send"], self._headers(step), body)
            result = self._describe(response)
            if all(matches(result, name, value) for name, value in expected.items()):
                self._last_index = index_of(response) or self._last_index
                if "keep" in step:
                    self._tokens["kept"] = str(field(result, step["keep"]))
                return None
            time.sleep(0.1)
        actual = {name: field(result, name) for name in ["status", "error", *expected]}
        return f"{step['send']} at {step['at']}: expected {expected}, got {actual}"

    def _headers(self, step: Json) -> dict[str, str]:
        options = {
            "wrap": ("X-Vault-Wrap-TTL", "600s"),
            "namespace": ("X-Vault-Namespace", "team"),
            "forward": ("X-Vault-Inconsistent", "forward-active-node"),
            "last-index": index_header(self._cluster_id, self._last_index),
            "future-index": index_header(self._cluster_id, FUTURE_INDEX),
            "foreign-index": index_header("another", FUTURE_INDEX),
        }
        headers = dict(options[name] for name in step.get("with", []))
        if token := str(step.get("token", "root")):
            headers["X-Vault-Token"] = self._tokens.get(token, token)
        if step["send"].startswith("PATCH"):
            headers["Content-Type"] = "application/merge-patch+json"
        return headers

    def _describe(self, response: Response) -> Json:
        """Returns the body, with the other fields that a step can expect."""
        body: Json = json.loads(response.body) if response.body.startswith(b"{") else {}
        index = index_of(response)
        return body | {
            "status": response.status,
            "failed": response.status in (CLOSED, 307) or response.status >= 500,
            "error": next(iter(body.get("errors", [])), ""),
            "wrapped": body.get("wrap_info") is not None,
            "retry_after": response.headers["Retry-After"],
            "indexed": index is not None,
            "index_change": None if index is None else (index > self._last_index) - (index < self._last_index),
        }


def index_header(cluster_id: str, value: int) -> tuple[str, str]:
    index = json.dumps({"cluster": cluster_id, "value": str(value)})
    return "X-Vault-Index", base64.b64encode(index.encode()).decode()


def index_of(response: Response) -> int | None:
    header = response.headers["X-Vault-Index"]
    return int(json.loads(base64.b64decode(header))["value"]) if header else None


def field(result: object, path: str) -> object:
    for name in path.split("."):
        result = result.get(name) if isinstance(result, dict) else None
    return result


def matches(result: Json, name: str, expected: object) -> bool:
    if name == "error":
        return expected in result["error"]
    return field(result, name) == expected


def main(version: str) -> int:
    counts = {"true": 0, "FALSE": 0, "not run": 0}
    with ExitStack() as stack:
        runner = Runner(FactCluster(stack, version), version)
        for fact in json.loads(TABLE.read_text()):
            if "not_run" in fact:
                verdict, details = "not run", [fact["not_run"]]
            else:
                details = runner.check(fact)
                verdict = "FALSE" if details else "true"
            counts[verdict] += 1
            print(f"{verdict}: {fact['fact']}", *details, sep="\n    ", flush=True)
    print(f"{version}:", ", ".join(f"{count} {verdict.lower()}" for verdict, count in counts.items()))
    return 1 if counts["FALSE"] else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
