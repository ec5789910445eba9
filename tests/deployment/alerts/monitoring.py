"""A real Prometheus with the shipped alert rules."""

import json
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from children import ROOT, server
from ports import free_port
from servers import request

# Seconds between scrapes, and between evaluations of the rules.
INTERVAL = 15


class Prometheus:
    """Scrapes the Secrets APIs at `addresses` until `stack` closes."""

    def __init__(self, stack: ExitStack, binary: Path, addresses: list[str]) -> None:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        config = {
            "global": {"scrape_interval": f"{INTERVAL}s", "evaluation_interval": f"{INTERVAL}s"},
            "rule_files": [str(ROOT / "examples" / "deploy" / "alerts.yaml")],
            "scrape_configs": [{"job_name": "secrets-api", "static_configs": [{"targets": addresses}]}],
        }
        # JSON is YAML.
        Path(folder, "config.yaml").write_text(json.dumps(config))
        self._address = f"127.0.0.1:{free_port()}"
        paths = [f"--config.file={folder}/config.yaml", f"--storage.tsdb.path={folder}/data"]
        stack.enter_context(server([binary, *paths, f"--web.listen-address={self._address}"]))
        request(f"http://{self._address}/-/ready", token="")

    def firing(self, instance: str, start: int, end: int) -> dict[str, list[int]]:
        """Returns each second from `start` to `end` at which an alert about `instance` was firing, by the alert's name."""
        query = f'group by (alertname) (ALERTS{{alertstate="firing",instance="{instance}"}})'
        series = self._get("query_range", query=query, start=start, end=end, step=1)
        return {it["metric"]["alertname"]: [second for second, _ in it["values"]] for it in series}

    def has(self, query: str) -> bool:
        """Returns `True` if `query` has a result now."""
        return bool(self._get("query", query=query))

    def _get(self, endpoint: str, **parameters: object) -> list[dict[str, Any]]:
        response = request(f"http://{self._address}/api/v1/{endpoint}?{urlencode(parameters)}", token="")
        return list(json.loads(response)["data"]["result"])
