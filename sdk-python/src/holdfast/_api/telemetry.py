"""OpenTelemetry spans and metrics. They are no-ops without the API package or a provider."""

import functools
from typing import TYPE_CHECKING, Any

from .._errors import HoldfastError
from .._runtime import clock
from .._runtime.threads import native_lock
from .._session.tracing import TraceContext
from .._types import Claim, label
from .scope import Caller, current_caller

if TYPE_CHECKING:
    from .._session.state import HandleState, Hold

try:
    from opentelemetry import context, metrics, trace
except ImportError:
    context = None  # type: ignore[assignment]
    metrics = None  # type: ignore[assignment]
    trace = None  # type: ignore[assignment]

INSTRUMENTATION = "holdfast"
MAX_TRACESTATE_BYTES = 512  # the server's limit
_API_MODULES = ("opentelemetry.trace", "opentelemetry.metrics")


def _trace_context(span: trace.Span) -> TraceContext | None:
    """Return the context to send with the operations of a span, or None if it is not sampled."""
    ids = span.get_span_context()
    if not ids.trace_flags.sampled:
        return None
    state = ids.trace_state.to_header()
    return TraceContext(
        f"00-{ids.trace_id:032x}-{ids.span_id:016x}-{ids.trace_flags:02x}",
        state if len(state) <= MAX_TRACESTATE_BYTES else "",
    )


class Instruments:
    """The metric instruments. All SDKs use the same names."""

    def __init__(self, meter_provider: Any) -> None:
        meter = metrics.get_meter(INSTRUMENTATION, meter_provider=meter_provider)
        self.acquires = meter.create_counter(
            "holdfast.client.acquires", description="Acquires by outcome"
        )
        self.losses = meter.create_counter(
            "holdfast.client.losses", description="Locks lost while they were held, by reason"
        )
        self.hits = meter.create_counter(
            "holdfast.client.cache.hits", description="Acquires that reused a cached grant"
        )
        self.recalls = meter.create_counter(
            "holdfast.client.cache.recalls", description="Cached grants that were recalled"
        )
        self.wait = meter.create_histogram(
            "holdfast.client.acquire.duration",
            unit="s",
            description="Time from the call to the outcome of an acquire",
        )
        self.held = meter.create_histogram(
            "holdfast.client.hold.duration",
            unit="s",
            description="Time from the grant to the release by its holder",
        )


@functools.cache
def _global_instruments() -> Instruments:
    """Return shared instruments. Until a provider is set, OpenTelemetry never frees any."""
    return Instruments(None)


class Telemetry:
    """The spans and measurements of one client."""

    def __init__(
        self, tracer_provider: Any = None, meter_provider: Any = None, *, lock_names: bool = True
    ) -> None:
        self._lock_names = lock_names
        self._has_provider = tracer_provider is not None or meter_provider is not None
        self._enabled = trace is not None and metrics is not None
        if not self._enabled:
            return
        self._tracer = trace.get_tracer(INSTRUMENTATION, tracer_provider=tracer_provider)
        self._instruments = (
            _global_instruments() if meter_provider is None else Instruments(meter_provider)
        )

    def is_recording(self) -> bool:
        """Report whether there is a provider besides the no-op ones of the API package."""
        if not self._enabled or self._has_provider:
            return self._enabled
        providers = (trace.get_tracer_provider(), metrics.get_meter_provider())
        return not all(type(p).__module__.startswith(_API_MODULES) for p in providers)

    def hit(self) -> None:
        if self._enabled:
            self._instruments.hits.add(1)

    def recalled(self) -> None:
        if self._enabled:
            self._instruments.recalls.add(1)

    def acquire(self, claims: tuple[Claim, ...], state: HandleState) -> AcquireSpan | None:
        """Start the span of an acquire."""
        return AcquireSpan(self, claims, state) if self._enabled else None

    def _name_attribute(self, name: str) -> dict[str, str]:
        return {"holdfast.lock": name} if self._lock_names else {}

    def lost(self, hold: Hold) -> None:
        """Count a lost grant and end the spans of its handles."""
        if self._enabled and hold.lost is not None:
            self._instruments.losses.add(1, {"holdfast.reason": hold.lost.lost_reason.value})
            for state in list(hold.handles):
                if state.span is not None:
                    state.span.end(f"lost: {hold.lost.lost_reason.value}")

    def released(self, state: HandleState) -> None:
        """Record how long a handle was held, and end its span."""
        if state.span is not None:
            self._instruments.held.record(clock.monotonic() - state.span.since)
            state.span.end("released")


class AcquireSpan:
    """The span of one acquire."""

    def __init__(self, telemetry: Telemetry, claims: tuple[Claim, ...], state: HandleState) -> None:
        self._telemetry = telemetry
        self._start = clock.monotonic()
        self._span = telemetry._tracer.start_span(
            "holdfast acquire",
            kind=trace.SpanKind.CLIENT,
            attributes={
                **telemetry._name_attribute(label(claims)),
                "holdfast.mode": str(claims[0].mode),
            },
        )
        state.trace = _trace_context(self._span)

    def end(self, e: BaseException | None, state: HandleState) -> None:
        """Record the outcome. If the lock was granted, start the handle's span."""
        outcome = "GRANTED"
        if isinstance(e, HoldfastError):
            outcome = e.reason.value
        elif e is not None:
            outcome = "CANCELLED"
        if e is not None:
            self._span.set_status(trace.StatusCode.ERROR, outcome)
        else:
            self._span.set_attribute("holdfast.token", state.hold.token)
            state.span = HoldSpan(self._telemetry, state)
            if state.hold.lost is not None:
                state.span.end(f"lost: {state.hold.lost.lost_reason.value}")
        attributes = {"holdfast.outcome": outcome}
        self._telemetry._instruments.acquires.add(1, attributes)
        self._telemetry._instruments.wait.record(clock.monotonic() - self._start, attributes)
        self._span.end()


class HoldSpan:
    """The span from a grant to its release or loss. It is the current span inside a `with` block."""

    def __init__(self, telemetry: Telemetry, state: HandleState) -> None:
        self.since = clock.monotonic()
        self._span = telemetry._tracer.start_span("holdfast hold")
        self._span.set_attributes(telemetry._name_attribute(state.hold.name))
        self._span.set_attribute("holdfast.grant", state.hold.id)
        state.trace = _trace_context(self._span)
        self._lock = native_lock()
        self._ended = False
        self._entered: list[tuple[context.Context, Any, Caller]] = []

    def end(self, detail: str) -> None:
        """End the span. Later calls do nothing."""
        with self._lock:
            ended, self._ended = self._ended, True
        if not ended:
            self._span.set_attribute("holdfast.end", detail)
            self._span.end()

    def enter(self) -> None:
        """Make this the current span."""
        if self._span.is_recording():
            inner = trace.set_span_in_context(self._span)
            self._entered.append((inner, context.attach(inner), current_caller()))

    def leave(self) -> None:
        """Restore the previous span, unless the block ends in a different task than it began in."""
        if self._entered:
            inner, token, caller = self._entered.pop()
            if context.get_current() is inner and caller == current_caller():
                context.detach(token)
