"""Spans and metrics, recorded with OpenTelemetry's in-memory exporters."""

import asyncio
import gc
from collections.abc import Iterator
from typing import Any

import pytest
from opentelemetry import trace
from opentelemetry.metrics import Counter
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from conftest import connect, connect_async, eventually, fails_with, listening, run_python
from holdfast import Client, Reason


class Recorder:
    """Collects spans and metrics."""

    def __init__(self) -> None:
        self.exporter, self.reader = InMemorySpanExporter(), InMemoryMetricReader()
        self.tracers = TracerProvider()
        self.tracers.add_span_processor(SimpleSpanProcessor(self.exporter))
        self.meters = MeterProvider([self.reader])
        self.tracer = self.tracers.get_tracer("test")

    def options(self) -> dict[str, Any]:
        return {"tracer_provider": self.tracers, "meter_provider": self.meters}

    def spans(self, name: str = "") -> list[ReadableSpan]:
        return [span for span in self.exporter.get_finished_spans() if name in span.name]

    def metrics(self) -> dict[str, dict[str, Any]]:
        """Return the data points of each metric, keyed by their attributes."""
        data = self.reader.get_metrics_data()
        found: dict[str, dict[str, Any]] = {}
        for metric in data.resource_metrics[0].scope_metrics[0].metrics if data else ():
            for point in metric.data.data_points:
                key = ",".join(f"{k}={v}" for k, v in (point.attributes or {}).items())
                value = point.count if hasattr(point, "count") else point.value
                found.setdefault(f"{metric.name} {metric.unit}".strip(), {})[key] = value
        return found

    def stop(self) -> None:
        self.tracers.shutdown()
        self.meters.shutdown()


@pytest.fixture
def recorder() -> Iterator[Recorder]:
    result = Recorder()
    yield result
    result.stop()


def attributes(span: ReadableSpan) -> dict[str, Any]:
    return dict(span.attributes or {})


def parent(span: ReadableSpan) -> int:
    return span.parent.span_id if span.parent else 0


def test_acquire_hold_and_release(url: str, name: str, recorder: Recorder) -> None:
    with (
        connect(url, **recorder.options()) as client,
        recorder.tracer.start_as_current_span("work") as work,
    ):
        with client.lock(name).shared() as handle:
            assert len(recorder.spans()) == 1  # the acquire
            with recorder.tracer.start_as_current_span("step"):
                pass
        assert trace.get_current_span() is work
    acquire, step, hold, _ = recorder.spans()
    outer = work.get_span_context().span_id
    assert (acquire.name, parent(acquire)) == ("holdfast acquire", outer)
    assert acquire.kind is trace.SpanKind.CLIENT
    assert attributes(acquire) == {
        "holdfast.lock": name,
        "holdfast.mode": "shared",
        "holdfast.token": handle.token,
    }
    assert (hold.name, parent(hold)) == ("holdfast hold", outer)
    assert attributes(hold) == {
        "holdfast.lock": name,
        "holdfast.grant": handle.grant_id,
        "holdfast.end": "released",
    }
    assert hold.context is not None
    assert parent(step) == hold.context.span_id  # Spans in the block are children of the hold.
    assert recorder.metrics() == {
        "holdfast.client.acquires": {"holdfast.outcome=GRANTED": 1},
        "holdfast.client.acquire.duration s": {"holdfast.outcome=GRANTED": 1},
        "holdfast.client.hold.duration s": {"": 1},
    }


def test_failed_acquire_sets_error_status(url: str, name: str, recorder: Recorder) -> None:
    with (
        connect(url) as holder,
        connect(url, **recorder.options()) as client,
        holder.lock(name),
    ):
        assert client.lock(name).try_acquire() is None
        with fails_with(Reason.WAIT_LIMIT_REACHED):
            client.lock(name).acquire(wait=0.01)
    held, limit = recorder.spans()
    assert (held.status.status_code, held.status.description) == (trace.StatusCode.ERROR, "HELD")
    assert limit.status.description == "WAIT_LIMIT_REACHED"
    assert recorder.metrics()["holdfast.client.acquires"] == {
        "holdfast.outcome=HELD": 1,
        "holdfast.outcome=WAIT_LIMIT_REACHED": 1,
    }


def test_loss_ends_hold_spans(url: str, name: str, recorder: Recorder) -> None:
    with connect(url, **recorder.options()) as client:
        handle = client.lock(name).acquire()
        again = client.lock(name).acquire(owner=handle.owner)
        client.admin.revoke_grant(handle.ref, "why")
        assert handle.lost.wait(120)
        eventually(lambda: len(recorder.spans("holdfast hold")) == 2)  # one per handle
        for span in recorder.spans("holdfast hold"):
            assert attributes(span)["holdfast.end"] == "lost: revoked"
        again.release()  # must not end the span again
        assert len(recorder.spans("holdfast hold")) == 2
    assert recorder.metrics()["holdfast.client.losses"] == {"holdfast.reason=revoked": 1}


async def test_cancelled_async_acquire(url: str, name: str, recorder: Recorder) -> None:
    async with connect_async(url, **recorder.options()) as client:
        async with client.lock(name) as handle:
            inside = trace.get_current_span()
            waiting = asyncio.create_task(client.lock(name).acquire(background=True))
            while (await client.get_lock(name)).waiters_total == 0:
                await asyncio.sleep(0)
            waiting.cancel()
            with pytest.raises(asyncio.CancelledError):
                await waiting
        assert trace.get_current_span() is not inside
    first, cancelled, hold = recorder.spans()
    assert attributes(first)["holdfast.token"] == handle.token
    assert cancelled.status.description == "CANCELLED"
    assert parent(cancelled) == inside.get_span_context().span_id
    assert hold.name == "holdfast hold"


async def test_block_exited_in_another_task(
    url: str, name: str, recorder: Recorder, caplog: pytest.LogCaptureFixture
) -> None:
    """Fixtures and exit stacks do this. The span must end without a context error."""
    async with connect_async(url, **recorder.options()) as client:
        block = client.lock(name)
        await asyncio.create_task(block.__aenter__())
        await asyncio.create_task(block.__aexit__(None, None, None))
        assert (await client.get_lock(name)).holders_total == 0
    assert [span.name for span in recorder.spans()] == ["holdfast acquire", "holdfast hold"]
    assert caplog.text == ""


def test_engine_does_not_inherit_caller_span(url: str, name: str, recorder: Recorder) -> None:
    seen: list[trace.Span] = []
    with connect(url, **recorder.options()) as client:
        with recorder.tracer.start_as_current_span("first"):
            handle = client.lock(name).acquire()
        handle.on_lost(lambda reason: seen.append(trace.get_current_span()))
        client.admin.revoke_grant(handle.ref)
        eventually(lambda: seen)
    assert seen == [trace.INVALID_SPAN]


@pytest.mark.realtime
def test_closed_clients_leak_no_instruments(url: str) -> None:
    """Without a provider, OpenTelemetry retains every instrument that is created."""

    def instruments_after_a_client() -> int:
        connect(url).close()
        gc.collect()
        return sum(issubclass(type(o), Counter) for o in gc.get_objects())

    first = instruments_after_a_client()
    assert 0 < instruments_after_a_client() <= first


def test_each_use_of_a_cached_lock_is_recorded(
    url: str, other: Client, name: str, recorder: Recorder
) -> None:
    """HF-32.17."""
    with listening(connect(url, **recorder.options())) as client:
        lock = client.rlock(name, cached=True)
        for _ in range(2):
            with lock, lock:
                pass
        other.lock(name).acquire().release()
        eventually(lambda: "holdfast.client.cache.recalls" in recorder.metrics())
    metrics = recorder.metrics()
    assert metrics["holdfast.client.cache.hits"] == {"": 3}
    assert metrics["holdfast.client.cache.recalls"] == {"": 1}
    assert metrics["holdfast.client.acquires"] == {"holdfast.outcome=GRANTED": 4}
    assert metrics["holdfast.client.hold.duration s"] == {"": 4}
    assert len(recorder.spans("holdfast hold")) == 4


@pytest.mark.realtime
def test_hits_reach_a_global_meter_provider(url: str, name: str) -> None:
    program = """
import sys, holdfast
from opentelemetry import metrics
from opentelemetry.sdk.metrics import MeterProvider
holdfast._session.cache.REUSE_PERIOD = 600 * 10**9
with holdfast.Client(sys.argv[1], ttl=1200) as client:
    lock = client.lock(sys.argv[2], cached=True)
    lock.acquire().release()
    assert client._core.cache is not None
    metrics.set_meter_provider(MeterProvider())
    for _ in range(100):
        lock.acquire().release()
    assert client._core.cache is None
"""
    run_python(program, url, name)
