"""Reports a client's traces and metrics through the OpenTelemetry API.

    from baokit.opentelemetry import instrument

    client = instrument(Client.from_env())

For hvac, pass `on_client=instrument` along with `adapter=baokit.hvac.Adapter`.
"""

import weakref

try:
    from opentelemetry import metrics, trace
    from opentelemetry.context import Context
except ModuleNotFoundError as error:
    raise ModuleNotFoundError(
        "baokit.opentelemetry needs the package opentelemetry-api: run `pip install 'baokit[opentelemetry]'`", name=error.name
    ) from error

from . import AsyncClient, Client, Stats, __version__, _metrics
from ._frames import clears_frames
from ._observer import Outcome, Span

__all__ = ["instrument"]


_SCOPE = "baokit"

# Neither has a lock, which a fork could leave locked. If two threads race to create instruments, both sets work.
_instruments: weakref.WeakKeyDictionary[metrics.MeterProvider, _Instruments] = weakref.WeakKeyDictionary()
_clients: dict[weakref.ref[Client | AsyncClient], _Instruments] = {}


@clears_frames
def instrument[AnyClient: Client | AsyncClient](
    client: AnyClient,
    *,
    tracer_provider: trace.TracerProvider | None = None,
    meter_provider: metrics.MeterProvider | None = None,
    include_paths: bool = False,
) -> AnyClient:
    """Becomes the observer of `client`, and returns the client. Its requests then carry a `traceparent` header.

    The providers default to the global ones, which may be set later. `include_paths` adds the span attributes `baokit.uri`,
    `url.path` and `url.full`, which name the secret. Fails with INVALID_VALUE if the client already has an observer.
    """
    if not isinstance(client, Client | AsyncClient):
        advice = "; for hvac, pass on_client=instrument to hvac.Client" if "hvac" in type(client).__module__ else ""
        raise TypeError(f"client must be a baokit Client or AsyncClient, not {type(client).__name__}{advice}")
    provider = metrics.get_meter_provider() if meter_provider is None else meter_provider
    instruments = _instruments.get(provider) or _instruments.setdefault(provider, _Instruments(provider))
    client.observe(_Observer(trace.get_tracer(_SCOPE, __version__, tracer_provider), instruments, include_paths))
    _clients[weakref.ref(client, _clients.pop)] = instruments
    return client


class _Observer:
    def __init__(self, tracer: trace.Tracer, instruments: _Instruments, include_paths: bool) -> None:
        self._tracer, self._instruments, self.include_paths = tracer, instruments, include_paths
        self._spans: dict[int, trace.Span] = {}

    def on_start(self, span: Span) -> str | None:
        context = Context() if span.is_background else None
        if span.parent is not None and span.parent in self._spans:
            context = trace.set_span_in_context(self._spans[span.parent])
        kind = trace.SpanKind.CLIENT if span.kind == "attempt" else trace.SpanKind.INTERNAL
        started = self._spans[span.id] = self._tracer.start_span(span.name, context, kind, span.attributes)
        ids = started.get_span_context()
        if span.kind != "attempt" or not ids.is_valid:
            return None
        # The application's propagator could use another format, or add baggage.
        return f"00-{ids.trace_id:032x}-{ids.span_id:016x}-{ids.trace_flags:02x}"

    def on_end(self, span: Span, outcome: Outcome) -> None:
        started = self._spans.pop(span.id, trace.INVALID_SPAN)
        # Metrics first: they are then complete when an exporter sees the span, and don't depend on its processors.
        try:
            self._instruments.record(span, outcome)
        finally:
            started.set_attributes(outcome.attributes)
            if outcome.error is not None:
                started.set_status(trace.StatusCode.ERROR)
            started.end()


class _Instruments:
    """The instruments of one meter provider, which its clients share."""

    def __init__(self, provider: metrics.MeterProvider) -> None:
        # Until the SDK is set, the global provider is a proxy. Both then create the same gauges, and only the first
        # callback counts, so each callback has to find the clients of both.
        self._provider = metrics.get_meter_provider if provider is metrics.get_meter_provider() else weakref.ref(provider)
        meter = provider.get_meter(_SCOPE, __version__)
        duration, token, credential = _metrics.OPERATION_DURATION, _metrics.TOKEN_TTL, _metrics.CREDENTIAL_TTL
        self._duration = meter.create_histogram(
            duration.name, duration.unit, duration.description, explicit_bucket_boundaries_advisory=_metrics.BUCKETS
        )
        meter.create_observable_gauge(token.name, [self._token_ttl], token.unit, token.description)
        meter.create_observable_gauge(credential.name, [self._credential_ttls], credential.unit, credential.description)

        def counter(metric: _metrics.Metric) -> metrics.Counter:
            return meter.create_counter(metric.name, metric.unit, metric.description)

        self._errors, self._attempts = counter(_metrics.OPERATION_ERRORS), counter(_metrics.ATTEMPTS)
        # Each of these adds up the span attribute with its name.
        alerted = (_metrics.FAILOVERS, _metrics.CACHE_STALE_HITS, _metrics.FALLBACK_READS)
        self._sums = {metric.name: counter(metric) for metric in (_metrics.CACHE_HITS, *alerted)}
        # An alert only sees the first increase of a series that already exists.
        for metric in alerted:
            self._sums[metric.name].add(0)

    def record(self, span: Span, outcome: Outcome) -> None:
        for name, value in outcome.attributes.items():
            if name in self._sums:
                self._sums[name].add(int(value))
        if span.kind == "attempt":
            self._attempts.add(1)
            # An SDK that was set later has missed the first 0.
            self._sums[_metrics.FAILOVERS.name].add(0)
            return
        attributes = {**span.attributes, **outcome.attributes}
        labels = {name: attributes[name] for name in _metrics.OPERATION_DURATION.attributes if name in attributes}
        self._duration.record(outcome.duration, labels)
        if outcome.error is not None:
            self._errors.add(1, labels)

    def _stats(self) -> list[Stats]:
        clients = (client() for client, instruments in _clients.copy().items() if instruments._provider() is self._provider())
        return [client.stats() for client in clients if client is not None]

    def _token_ttl(self, _options: metrics.CallbackOptions) -> list[metrics.Observation]:
        ttls = [stats.token_ttl for stats in self._stats() if stats.token_ttl is not None]
        return [metrics.Observation(min(ttls))] if ttls else []

    def _credential_ttls(self, _options: metrics.CallbackOptions) -> list[metrics.Observation]:
        ttls: dict[str, int] = {}
        for stats in self._stats():
            for engine, ttl in stats.credential_ttls.items():
                ttls[engine] = min(ttl, ttls.get(engine, ttl))
        return [metrics.Observation(ttl, {"baokit.engine": engine}) for engine, ttl in ttls.items()]
