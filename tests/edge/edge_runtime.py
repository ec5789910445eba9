"""Sends jobs to the runner on a WebAssembly runtime."""

import json
from typing import Any, NamedTuple
from urllib.request import ProxyHandler, build_opener

Json = dict[str, Any]


def post(url: str, body: object) -> Json:
    """Sends JSON once, and returns the response."""
    with build_opener(ProxyHandler({})).open(url, json.dumps(body).encode(), timeout=120) as response:
        result: Json = json.load(response)
    return result


def settings(url: str, **others: object) -> Json:
    return {"OPENBAO_URL": url, "OPENBAO_TOKEN": "root", "TENANT_ALLOWED_MOUNTS": "secret", **others}


class Runtime(NamedTuple):
    name: str
    url: str

    def run(self, env: Json, *steps: Json, **fields: object) -> list[Json]:
        """Returns the results of the steps, or only the error of creating the client."""
        outcome = post(self.url, {"provider": "openbao+kv2", "env": env, "steps": steps, **fields})
        return [outcome["error"]] if "error" in outcome else list(outcome["results"])
