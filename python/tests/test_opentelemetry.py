"""`baokit.opentelemetry`, with the real SDK and in-memory exporters."""

import asyncio
import base64
import dataclasses
import json
import pickle
import threading
import time
import weakref
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any
from unittest.mock import ANY

import hvac
import pytest
from conftest import ROOT, Silent, app_role, free_port
from opentelemetry import baggage, context
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import Gauge, Histogram, InMemoryMetricReader, Metric, Sum
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.sdk.trace.sampling import ALWAYS_OFF, ALWAYS_ON, Sampler
from opentelemetry.trace import NoOpTracerProvider, StatusCode
from prerequisites import require_packages
from test_observe import LIMIT, URI, run

import baokit.hvac
from baokit import AsyncClient, BaokitError, Client
from baokit.opentelemetry import instrument
from baokit.testing import DevServer

EXPECTED = json.loads((ROOT / "tests" / "telemetry" / "expected.json").read_text().replace('"*"', "null"))
MOUNTS = ["secret", "openbao+database:database"]


class Sdk:
    def __init__(self, sampler: Sampler = ALWAYS_ON) -> None:
        self.exporter, self.reader = InMemorySpanExporter(), InMemoryMetricReader()
        self.traces = TracerProvider(sampler, Resource.get_empty(), shutdown_on_exit=False)
        self.traces.add_span_processor(SimpleSpanProcessor(self.exporter))
        self.meters = MeterProvider([self.reader], Resource.get_empty(), shutdown_on_exit=False)
        self.instrument = partial(instrument, tracer_provider=self.traces, meter_provider=self.meters)
        self.span = self.traces.get_tracer("test").start_as_current_span

    def spans(self) -> list[ReadableSpan]:
        return sorted(self.exporter.get_finished_spans(), key=lambda span: span.start_time)

    def wait_for(self, name: str) -> None:
        deadline = time.monotonic() + LIMIT
        while all(span.name != name for span in self.spans()):
            assert time.monotonic() < deadline, f"no span {name}"
            time.sleep(0.02)

    def metrics(self) -> dict[str, Metric]:
        ((scope,),) = (it.scope_metrics for it in self.reader.get_metrics_data().resource_metrics)
        assert (scope.scope.name, scope.scope.version) == ("baokit", baokit.__version__)
        return {metric.name: metric for metric in scope.metrics}

    def values(self, name: str) -> list[float]:
        metric = self.metrics().get(name)
        return [point.value for point in metric.data.data_points] if metric else []

    def trees(self, parent: int | None = None) -> list[dict[str, Any]]:
        """Returns the children of a span, or the roots, in the format of expected.json."""
        return [
            {
                "name": span.name,
                "kind": span.kind.name.lower(),
                "attributes": dict(span.attributes),
                "children": self.trees(span.context.span_id),
            }
            for span in self.spans()
            if (span.parent and span.parent.span_id) == parent
        ]


def with_defaults(tree: dict[str, Any]) -> dict[str, Any]:
    attributes = {name: ANY if value is None else value for name, value in tree["attributes"].items()}
    return {"kind": "internal", **tree, "attributes": attributes, "children": list(map(with_defaults, tree.get("children", [])))}


def assert_metric(metric: Metric, expected: dict[str, Any]) -> None:
    assert (type(metric.data), metric.unit) == (
        {"histogram": Histogram, "counter": Sum, "gauge": Gauge}[expected["type"]],
        expected["unit"],
    )
    assert metric.description == expected["description"]
    assert len(metric.data.data_points) == len(expected["points"]), metric.name
    for wanted in expected["points"]:
        (point,) = [it for it in metric.data.data_points if dict(it.attributes) == wanted["attributes"]]
        low, high = wanted.get("between") or [wanted["value"]] * 2
        assert low <= (point.count if "buckets" in expected else point.value) <= high, metric.name
        assert list(getattr(point, "explicit_bounds", [])) == expected.get("buckets", [])


@pytest.fixture
def sdk() -> Sdk:
    return Sdk()


def test_shared_scenario(sdk: Sdk, baokit_server: DevServer, client: Client) -> None:
    for request in EXPECTED["setup"]:
        client.request(request["method"], request["path"], request["body"])
    role_id = client.request("GET", "auth/approle/role/app/role-id").expose()["data"]["role_id"]
    secret_id = client.request("POST", "auth/approle/role/app/secret-id", {}).expose()["data"]["secret_id"]
    urls = [f"http://127.0.0.1:{free_port()}", baokit_server.url]
    settings = {"role_id": role_id, "secret_id": secret_id, "consistency": "session", "cache_ttl": 60}

    async def scenario() -> None:
        async with sdk.instrument(AsyncClient(urls=urls, allowed_mounts=MOUNTS, **settings)) as client:
            with sdk.span("caller"):
                for _ in range(2):
                    await client.read("openbao+kv2://secret/private/api#token")
                with pytest.raises(BaokitError):
                    await client.read("openbao+kv2://secret/private/missing")
                kept = await client.keep("openbao+database://database/app")
            async with kept:
                sdk.wait_for("baokit.keep.renew")
                check(client.stats(), sdk.metrics())

    def check(stats: baokit.Stats, metrics: dict[str, Metric]) -> None:
        assert sdk.trees() == list(map(with_defaults, EXPECTED["traces"]))
        for span in sdk.spans():
            status = StatusCode.ERROR if "error.type" in span.attributes else StatusCode.UNSET
            assert (span.status.status_code, span.status.description, span.events) == (status, None, ())
            assert span.name == "caller" or span.instrumentation_scope.version == baokit.__version__
        assert metrics.keys() == EXPECTED["metrics"].keys()
        for name, metric in metrics.items():
            assert_metric(metric, EXPECTED["metrics"][name])
        points = {name: metric.data.data_points for name, metric in metrics.items()}
        assert {(it.operation, it.code): it.calls for it in stats.operations} == {
            (it.attributes["baokit.operation"], it.attributes.get("error.type")): it.count
            for it in points["baokit.operation.duration"]
        }
        names = ("attempts", "failovers", "cache.hits", "cache.stale_hits", "fallback.reads")
        counters = [points[f"baokit.{name}"][0].value for name in names]
        assert [stats.attempts, stats.failovers, stats.cache_hits, stats.stale_cache_hits, stats.fallback_reads] == counters
        assert stats.token_ttl and list(stats.credential_ttls) == ["database"]
        text = "".join(it.to_json() for it in [*sdk.spans(), *metrics.values()])
        assert not [it for it in [*EXPECTED["private"], secret_id] if it in text]

    asyncio.run(scenario())


@pytest.mark.parametrize("cls", [Client, AsyncClient])
def test_concurrent_calls_have_their_own_parents(cls: type[Client], sdk: Sdk, baokit_server: DevServer) -> None:
    client = sdk.instrument(cls.from_env(baokit_server.env), include_paths=True)
    uris = [f"openbao+kv2://secret/{number}" for number in range(20)]

    def call(uri: str) -> None:
        with sdk.span(uri):
            client.write(uri, {"a": "b"})

    async def call_async(uri: str) -> None:
        with sdk.span(uri):
            await client.write(uri, {"a": "b"})

    async def gather() -> None:
        await asyncio.gather(*map(call_async, uris))

    if cls is AsyncClient:
        asyncio.run(gather())
    else:
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(call, uris))
    trees = sdk.trees()
    assert sorted(tree["name"] for tree in trees) == sorted(uris)
    for tree in trees:
        (operation,) = tree["children"]
        assert operation["attributes"]["baokit.uri"] == tree["name"]
        attempt = operation["children"][-1]["attributes"]
        assert attempt["url.path"] == f"/v1/secret/data/{tree['name'].split('/')[-1]}"
        assert attempt["url.full"] == baokit_server.url + attempt["url.path"]


@pytest.fixture
def echo() -> Iterator[Client]:
    """A client of a server that responds with the request's headers."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response_only(200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(dict(self.headers)).encode())

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        yield Client(url=f"http://127.0.0.1:{server.server_port}", token="t")


def test_server_receives_traceparent_of_attempt(sdk: Sdk, echo: Client) -> None:
    token = context.attach(baggage.set_baggage("user", "alice"))
    headers = sdk.instrument(echo).send("GET", "echo").expose()
    context.detach(token)
    ids = sdk.spans()[-1].context
    assert sdk.spans()[-1].name == "GET"
    assert headers["traceparent"] == f"00-{ids.trace_id:032x}-{ids.span_id:016x}-{ids.trace_flags:02x}"
    assert not {"baggage", "tracestate"} & headers.keys()


def test_no_traceparent_without_trace(sdk: Sdk, echo: Client) -> None:
    assert "traceparent" not in sdk.instrument(echo, tracer_provider=NoOpTracerProvider()).send("GET", "echo").expose()


def test_unsampled_spans_are_counted(client: Client) -> None:
    sdk = Sdk(ALWAYS_OFF)
    sdk.instrument(client)
    assert sdk.values("baokit.failovers") == [0]
    client.lookup_self()
    assert (sdk.spans(), sdk.values("baokit.attempts")) == ([], [1])


def test_fallback_reads_and_stale_hits_are_counted(sdk: Sdk) -> None:
    index = base64.b64encode(b'{"cluster":"c","value":"7"}').decode()
    secret = {"data": {"data": {"token": "a"}, "metadata": {"version": 1, "created_time": "2026-01-01T00:00:00Z"}}}
    no_leader = {"errors": ["local node not active but active cluster node not found"]}

    class Standby(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            needs_leader = self.headers.get("X-Vault-Index", index) != index
            self.send_response_only(503 if needs_leader else 200)
            self.send_header("Content-Type", "application/json")
            self.send_header("X-Vault-Index", index)
            self.end_headers()
            self.wfile.write(json.dumps(no_leader if needs_leader else secret).encode())

    def counts() -> list[float]:
        found = [*sdk.values("baokit.fallback.reads"), *sdk.values("baokit.cache.stale_hits")]
        assert found == [client.stats().fallback_reads, client.stats().stale_cache_hits]
        return found

    with HTTPServer(("127.0.0.1", 0), Standby) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        client = sdk.instrument(Client(url=url, token="t", allowed_mounts=MOUNTS, cache_ttl=1, cache_stale_if_error=600))
        client.read(URI)
        assert counts() == [1, 0]
        server.shutdown()
    time.sleep(1)
    client.read(URI)
    assert counts() == [1, 1]
    stats = client.stats()
    assert (stats.fallback_reads, stats.stale_cache_hits) == (1, 1)
    assert pickle.loads(pickle.dumps(stats)) == dataclasses.replace(stats) == stats
    assert dataclasses.replace(stats, fallback_reads=0) != stats


def test_cancelled_call_is_no_error(sdk: Sdk, silent: Silent) -> None:
    async def main() -> None:
        task = asyncio.create_task(client.lookup_self())
        assert await asyncio.to_thread(silent.asked.wait, LIMIT)
        task.cancel()

    client = sdk.instrument(AsyncClient(url=silent.url, token="t", timeout=LIMIT))
    asyncio.run(main())
    sdk.wait_for("baokit.lookup_self")
    ended = [(it.status.status_code, *map(it.attributes.get, ("error.type", "baokit.cancelled"))) for it in sdk.spans()]
    assert ended == [(StatusCode.UNSET, None, 1)] * 2
    (point,) = sdk.metrics()["baokit.operation.duration"].data.data_points
    assert point.attributes == {"baokit.operation": "lookup_self", "baokit.cancelled": 1}
    assert sdk.values("baokit.operation.errors") == []


def test_gauges_show_minimum_of_live_clients(
    sdk: Sdk, baokit_server: DevServer, client: Client, caplog: pytest.LogCaptureFixture
) -> None:
    def keep(ttl: int, sdk: Sdk) -> baokit.Kept:
        """Keeps a credential with a client that only the handle refers to, as Django's `CLIENT` does."""
        client.request("POST", f"database/roles/{ttl}", {"default_ttl": ttl})
        own = sdk.instrument(Client.from_env(baokit_server.env, allowed_mounts=MOUNTS))
        return own.keep(f"openbao+database://database/{ttl}")

    client.request("POST", "sys/mounts/database", {"type": "database"})
    with keep(3000, sdk), keep(500, Sdk()):
        for _ in range(3):
            short = keep(1000, sdk)
            assert 500 < sdk.values("baokit.credential.ttl")[0] <= 1000
            del short
            assert 1000 < sdk.values("baokit.credential.ttl")[0] <= 3000
    assert not [it for it in caplog.records if it.name.startswith("opentelemetry")]


def test_dropped_client_is_freed(sdk: Sdk, baokit_server: DevServer) -> None:
    client = sdk.instrument(Client(**app_role(baokit_server.url)))
    client.write(URI, "value")
    assert sdk.values("baokit.token.ttl")
    reference = weakref.ref(client)
    del client
    assert reference() is None and not sdk.values("baokit.token.ttl")


def test_invalid_arguments_are_rejected(sdk: Sdk, client: Client) -> None:
    with pytest.raises(TypeError, match="on_client=instrument"):
        sdk.instrument(hvac.Client(url="http://127.0.0.1:1", token="t"))
    with pytest.raises(TypeError, match="on_client must be a function"):
        baokit.hvac.install(on_client="instrument")
    with pytest.raises(TypeError, match="include_paths must be bool"):
        sdk.instrument(client, include_paths="no")
    with pytest.raises(BaokitError, match="already has one"):
        sdk.instrument(sdk.instrument(client))


@pytest.mark.parametrize("is_installed", [False, True])
def test_hvac_calls_are_traced(is_installed: bool, sdk: Sdk, baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    options = {"adapter": baokit.hvac.Adapter, "on_client": sdk.instrument}
    if is_installed:
        init = getattr(hvac.Client.__init__, "__wrapped__", hvac.Client.__init__)
        monkeypatch.setattr(init, "__defaults__", init.__defaults__)
        baokit.hvac.install(on_client=sdk.instrument)
        options = {}
    client = hvac.Client(url=baokit_server.url, token="root", **options)
    with sdk.span("caller"):
        client.auth.token.lookup_self()
        client.adapter = baokit.hvac.Adapter.from_adapter(client.adapter)
        client.auth.token.lookup_self()
    (caller,) = sdk.trees()
    assert [[attempt["name"] for attempt in it["children"]] for it in caller["children"]] == [["GET"]] * 2


def test_pickled_hvac_client_stays_instrumented(baokit_server: DevServer) -> None:
    client = hvac.Client(url=baokit_server.url, token="root", adapter=baokit.hvac.Adapter, on_client=instrument)
    assert pickle.loads(pickle.dumps(client)).adapter._on_client is instrument


GEVENT = """
from gevent import monkey
monkey.patch_all()
import gevent
from opentelemetry import metrics, trace
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import SpanProcessor, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from baokit import Client
from baokit.opentelemetry import instrument

mounts = ["openbao+database:first", "openbao+lease:second"]
early = instrument(Client.from_env(allowed_mounts=mounts))
for mount in ("first", "second"):
    early.request("POST", f"sys/mounts/{mount}", {"type": "database"})
    early.request("POST", f"{mount}/roles/app", {"default_ttl": 3600})

exporter, reader = InMemorySpanExporter(), InMemoryMetricReader()
trace.set_tracer_provider(TracerProvider(resource=Resource.get_empty()))
trace.get_tracer_provider().add_span_processor(SimpleSpanProcessor(exporter))
metrics.set_meter_provider(MeterProvider([reader], Resource.get_empty()))
late = instrument(Client.from_env(allowed_mounts=mounts))

# gevent's locks, which the SDK uses, only work on its own thread.
get_ident, threads = monkey.get_original("_thread", "get_ident"), set()
processor = SpanProcessor()
processor.on_start = processor.on_end = lambda *_, **__: threads.add(get_ident())
trace.get_tracer_provider().add_span_processor(processor)

def call():
    with trace.get_tracer("test").start_as_current_span("caller") as span:
        early.lookup_self()
    return span.context.span_id

callers = [it.get() for it in [gevent.spawn(call) for _ in range(20)]]
parents = [it.parent.span_id for it in exporter.get_finished_spans() if it.name == "baokit.lookup_self"]
print(sorted(parents) == sorted(callers), threads == {get_ident()})
with early.keep("openbao+database://first/app"), late.keep("openbao+lease://second/app"):
    found = {it.name: it.data.data_points for it in reader.get_metrics_data().resource_metrics[0].scope_metrics[0].metrics}
print(*sorted(it.attributes["baokit.engine"] for it in found["baokit.credential.ttl"]))
print(found["baokit.operation.duration"][0].explicit_bounds[0])
"""


def test_global_sdk_can_be_set_later_and_greenlets_have_their_own_parents(baokit_server: DevServer) -> None:
    require_packages("gevent")
    assert run(GEVENT, baokit_server) == ["True True", "database lease", "0.001"]


MISSING = """
import sys
sys.modules["opentelemetry"] = None
import baokit
print("baokit._observer" in sys.modules)
try:
    import baokit.opentelemetry
except ImportError as error:
    print(error)
"""


def test_missing_package_is_named(baokit_server: DevServer) -> None:
    is_loaded, message = run(MISSING, baokit_server)
    assert is_loaded == "False" and "pip install 'baokit[opentelemetry]'" in message
