"""The test vectors in conformance/vectors, which all SDKs share."""

import asyncio
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import circuitbreaker
import pytest

import holdfast
from conftest import connect
from fakes import MS, SessionHarness
from holdfast import Client
from holdfast._errors import Reason, error, retryable
from holdfast._gen.holdfast.v1 import errors_pb, types_pb
from holdfast._session.state import Hold
from holdfast._transport.breaker import FAILURE_THRESHOLD, OPEN_DURATION, Breaker, Verdict, classify
from holdfast._transport.call import Timing
from holdfast._transport.errors import ConnectError, translate_error
from holdfast._transport.retry import retry_delay


def vectors(name: str) -> Any:
    root = Path(__file__).resolve().parents[2]
    return json.loads((root / "conformance/vectors" / name).read_text())


VECTORS = vectors("breaker.json")
VERDICTS = {
    "success": Verdict.SUCCESS,
    "failure": Verdict.FAILURE,
    "excluded": Verdict.EXCLUDED,
}


def failure_of(outcome: str) -> BaseException | None:
    """Return the SDK error for an outcome name in the vectors."""
    result: dict[str, BaseException | None] = {
        "granted": None,
        "held": None,
        "queued": None,
        "transport_error": translate_error(ConnectionRefusedError("refused")),
        "attempt_timeout": translate_error(TimeoutError()),
        "unknown": translate_error(ConnectError("unknown", "?")),
        "unavailable": translate_error(ConnectError("unavailable", "?")),
        "caller_cancelled": asyncio.CancelledError(),
        "older_epoch": error(Reason.FORKED),
        "not_found": error(Reason.SESSION_NOT_FOUND),
        "failed_precondition": error(Reason.NOT_HOLDER),
        "out_of_range": error(Reason.COMPACTED),
    }
    return result[outcome] if outcome in result else error(Reason[outcome.upper()])


def test_breaker_settings() -> None:
    assert VECTORS["settings"] == {
        "consecutive_failures": FAILURE_THRESHOLD,
        "open_ms": OPEN_DURATION * 1000,
        "half_open_attempts": 1,
    }


@pytest.mark.parametrize("outcome", VECTORS["outcomes"])
def test_breaker_verdicts(outcome: str) -> None:
    assert classify(failure_of(outcome)) is VERDICTS[VECTORS["outcomes"][outcome]]


@pytest.mark.parametrize("case", VECTORS["cases"], ids=lambda c: c["name"])
def test_breaker_transitions(case: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    now = 1000.0
    monkeypatch.setattr(circuitbreaker, "monotonic", lambda: now)
    breaker = Breaker("test")
    attempts = {}
    for i, step in enumerate(case["steps"]):
        now = 1000.0 + step["at_ms"] / 1000
        for _ in range(step.get("times", 1)):
            if "done" in step:
                breaker.report(attempts[step["done"]], classify(failure_of(step["outcome"])))
                continue
            attempt = breaker.allow()
            assert (attempt is not None) == step["allowed"], (i, step)
            if attempt is None:
                continue
            if "allow" in step:
                attempts[step["allow"]] = attempt
            else:
                breaker.report(attempt, classify(failure_of(step["call"])))
        assert breaker.state() == step["state"], (i, step)


def assert_spans_range(sample: Callable[[], float], low: float, high: float) -> None:
    """Assert that random delays stay within the bounds (ms) and come within 5% of both."""
    samples = [sample() * 1000 for _ in range(2000)]
    tolerance = (high - low) / 20
    assert low <= min(samples) <= low + tolerance
    assert high - tolerance <= max(samples) <= high + 1e-6


@pytest.mark.parametrize("case", vectors("backoff.json")["cases"], ids=str)
def test_backoff(case: dict[str, Any]) -> None:
    """HF-11.7."""
    e = error(Reason.RATE_LIMITED)
    e.retry_after = case.get("retry_after_ms", 0) / 1000
    assert_spans_range(
        lambda: retry_delay(case["failures"], e), case.get("min_ms", 0), case["max_ms"]
    )


@pytest.mark.parametrize("case", vectors("renewal.json")["cases"], ids=str)
async def test_renewal(case: dict[str, Any]) -> None:
    """HF-11.1, HF-11.3."""
    env = SessionHarness(ttl=case["ttl_ms"] // 1000)
    session = env.session
    assert_spans_range(
        lambda: session.keepalive.next_delay(case["failures"]),
        case["min_ms"],
        case["max_ms"] + 0.5,
    )
    session.expires_ms = 2**60
    env.set_time((case["risk_ms"] - 1) / 1000)
    session.check_deadlines_once()
    assert not session.at_risk.is_set()
    env.set_time(case["risk_ms"] / 1000)
    session.check_deadlines_once()
    assert session.at_risk.is_set()


@pytest.mark.parametrize("case", vectors("usable.json")["cases"], ids=lambda c: c["name"])
async def test_local_deadline(case: dict[str, Any]) -> None:
    """HF-2.9, HF-11.2."""
    env = SessionHarness(margin=case.get("safety_margin_ms", 0) / 1000)
    session = env.session
    session._anchor, session.expires_ms, session.rtt = None, 0, case.get("trip_ms", 0) * MS
    for anchor in case["anchors"]:
        session.update_anchor(
            Timing(anchor["sent_ms"] * MS, session.rtt),
            types_pb.Stamp(time_ms=anchor["time_ms"]),
            types_pb.Deadlines(session_ms=case["session_ms"]),
        )
    op = env.submit()
    hold = Hold(op, session, session.new_owner(), types_pb.Grant(id=1), 0)
    hold.lease_ms, hold.max_hold_ms = case.get("lease_ms", 0), case.get("max_hold_ms", 0)
    assert abs(hold.valid_until() / MS - case["usable_ms"]) <= 1


@pytest.mark.parametrize(
    "case", vectors("errors.json")["cases"], ids=lambda c: f"{c['code']}-{c.get('reason', '')}"
)
def test_errors(case: dict[str, Any]) -> None:
    """HF-11.10, HF-11.7, HF-11.8."""
    details = {}
    if case.get("reason"):
        message = errors_pb.Error(reason=errors_pb.ErrorReason[case["reason"]])
        details = {"holdfast.v1.Error": message.to_binary()}
    result = translate_error(ConnectError(case["code"], "m", details))
    assert result.reason.value == case["sdk"]
    assert isinstance(result, holdfast.UnavailableError) == case["unavailable"]
    assert retryable(result) == case["retry"]
    assert classify(result) is VERDICTS[case["breaker"]]


def test_error_vectors_cover_every_reason() -> None:
    seen = {c.get("reason") for c in vectors("errors.json")["cases"]}
    assert {r.name for r in errors_pb.ErrorReason} - {"UNSPECIFIED"} <= seen


@pytest.mark.parametrize("kind", ["names", "namespaces"])
def test_names(url: str, kind: str) -> None:
    """HF-1.1, HF-1.2: the SDK passes names through unchanged, and the server validates them."""
    with connect(url, namespace="names") as named:
        for case in vectors("names.json")[kind]:
            text = case["text"] * case.get("repeat", 1) + case.get("tail", "")
            try:
                if kind == "names":
                    named.lock(text).try_acquire()
                else:
                    with connect(url, namespace=text) as client:
                        client.session_id()
                valid = True
            except holdfast.InvalidArgumentError:
                valid = False
            assert valid == case["valid"], ascii(text[:80])
        named.close(release=True)


def test_escape_segment(url: str, name: str) -> None:
    """HF-1.5"""
    cases = [*vectors("escape.json")["cases"], {"text": "\udc80", "segment": "%ED%B2%80"}]
    with connect(url) as client:
        for case in cases:
            assert holdfast.escape_segment(case["text"]) == case["segment"]
            client.lock(f"{name}/{case['segment']}").acquire(wait=0).release()


@pytest.mark.parametrize("case", vectors("endpoints.json")["endpoints"], ids=lambda c: c["text"])
def test_endpoint(case: dict[str, Any]) -> None:
    if not case["valid"]:
        with pytest.raises(holdfast.InvalidArgumentError) as rejected:
            Client(case["text"])
        assert rejected.value.field == "endpoints"
        assert "secret" not in str(rejected.value)
        return
    (base,) = Client(case["text"])._core._bases
    url = urlsplit(base)
    port = url.port or {"http": 80, "https": 443}[url.scheme]
    expected = [case[key] for key in ("scheme", "host", "port", "prefix")]
    assert [url.scheme, url.hostname, port, url.path] == expected
