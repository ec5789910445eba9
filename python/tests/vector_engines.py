"""The vector ops for engines, kept credentials, `read_many`, `watch`, `rotate_with` and `rotate_applied`."""

import asyncio
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from functools import partial
from inspect import isawaitable
from types import SimpleNamespace
from typing import Any

from baokit import AsyncClient, BaokitError, Client, Plaintext, SecretValue

Json = dict[str, Any]

OPS = {"read_many", "rotate_with", "rotate_applied", "lease", "renew_lease", "revoke_lease", "issue", "transit", "transit_batch"}
OPS |= {"keep", "kept_current", "kept_refresh", "kept_change", "kept_close", "watch"}
# The most threads that the blocking runner starts for concurrent calls.
MAX_THREADS = 500


class Engines:
    """Runs the steps of one case. `failure` and `describe` are the runner's conversions of errors and results."""

    def __init__(
        self, client: Client | AsyncClient, failure: Callable[[Exception], Json], describe: Callable[[Json, object], Json]
    ) -> None:
        self.client, self.failure, self.describe = client, failure, describe
        self.handles: list[Any] = []

    def run(self, step: Json) -> Json:
        if step["op"] == "watch":
            with ThreadPoolExecutor(MAX_THREADS) as pool:
                return first_versions(pool.map(next, self.watches(step)))
        if step["op"] == "kept_change":
            changes = self.handles[step["handle"]].changes()
            return next((fields(it) for it in changes if it.generation >= step["generation"]), {"ended": True})
        calls: list[Json] = []
        try:
            return {**self.result(step, self.call(step, calls)), "calls": calls}
        except BaokitError as error:
            return {**self.failure(error), "calls": calls}

    async def run_async(self, step: Json) -> Json:
        if step["op"] == "watch":
            return first_versions(await asyncio.gather(*map(anext, self.watches(step))))
        if step["op"] == "kept_change":
            async for value in self.handles[step["handle"]].changes():
                if value.generation >= step["generation"]:
                    return fields(value)
            return {"ended": True}
        calls: list[Json] = []
        try:
            result = self.call(step, calls)
            return {**self.result(step, await result if isawaitable(result) else result), "calls": calls}
        except BaokitError as error:
            return {**self.failure(error), "calls": calls}

    def watches(self, step: Json) -> list[Any]:
        return [self.client.watch(uri) for uri in step["uris"]]

    def call(self, step: Json, calls: list[Json]) -> object:
        client, uri = self.client, step.get("uri", "")
        match op := step["op"]:
            case "read_many":
                return client.read_many(step["uris"])
            case "rotate_applied":
                names = ["apply", "test", "undo", *(["create"] if step["created"] else [])]
                steps = {name: partial(record, calls, step, name) for name in names}
                period = None if step["if_older_than"] is None else timedelta(seconds=step["if_older_than"])
                rotation = client.rotation(step["value"], if_older_than=period)
                return client.rotate_applied(uri, rotation, SimpleNamespace(**steps))
            case "rotate_with":
                return client.rotate_with(uri, client.rotation())
            case "lease":
                return client.lease(uri)
            case "renew_lease":
                return client.renew_lease(uri, step["lease_id"], step["increment"])
            case "revoke_lease":
                return client.revoke_lease(uri, step["lease_id"])
            case "issue" | "keep":
                return getattr(client, op)(uri, **step["certificate"] or {})
            case "transit" | "transit_batch":
                options: Json = {name: bytes(it) if isinstance(it, list) else it for name, it in step["options"].items()}
                key = client.transit(uri, **options)
                if op == "transit":
                    return getattr(key, step["action"])(*arguments(step["item"]))
                items = [it if len(it) > 1 else it[0] for it in map(arguments, step["items"])]
                return getattr(key, f"{step['action']}_batch")(items * step["copies"])
        return getattr(self.handles[step["handle"]], op.removeprefix("kept_"))()

    def result(self, step: Json, result: object) -> Json:
        if isinstance(result, BaokitError):
            return self.failure(result)
        if isinstance(result, list):
            return {"items": [self.result(step, item) for item in result]}
        match step["op"]:
            case "read_many":
                return self.describe({"op": "read"}, result)
            case "transit" | "transit_batch":
                return {"value": list(result.expose()) if isinstance(result, Plaintext) else result}
            case "keep":
                self.handles.append(result)
        return fields(result)


def first_versions(changes: Iterable[Any]) -> Json:
    return {"items": [{"version": change.version} for change in changes]}


def fields(result: object) -> Json:
    values = {name: getattr(result, name) for name in getattr(result, "__match_args__", ())}
    return {name: it.expose() if isinstance(it, SecretValue) else it for name, it in values.items()}


def arguments(item: Json) -> tuple[bytes | str, ...]:
    return tuple(bytes(it) if isinstance(it, list) else it for it in (item["bytes"], item["text"]) if it is not None)


def record(calls: list[Json], step: Json, name: str, *secrets: SecretValue | None) -> object:
    old, new = (None if it is None else it.expose() for it in (None, *secrets)[-2:])
    calls.append({"step": name, "old": old, "new": new})
    if name in step["failing"] or len(calls) - 1 in step["failing_calls"]:
        raise RuntimeError(f"{name} rejected {new}")
    return step["created"] if name == "create" else None
