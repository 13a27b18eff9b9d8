"""The test vectors in conformance/vectors, which all SDKs share."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import circuitbreaker
import pytest
from connectrpc.code import Code
from connectrpc.errors import ConnectError

import holdfast
from fakes import MS, World
from holdfast import Client
from holdfast._breaker import FAILURES, OPEN_FOR, Breaker, Verdict, judge
from holdfast._call_error import call_error
from holdfast._errors import Reason, error, retryable
from holdfast._gen.holdfast.v1 import errors_pb, types_pb
from holdfast._hold import Hold
from holdfast._retry import pause
from holdfast._transport import Timing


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
    made: dict[str, BaseException | None] = {
        "granted": None, "held": None, "queued": None,
        "transport_error": call_error(ConnectionRefusedError("refused")),
        "attempt_timeout": call_error(asyncio.TimeoutError()),
        "unknown": call_error(ConnectError(Code.UNKNOWN, "?")),
        "unavailable": call_error(ConnectError(Code.UNAVAILABLE, "?")),
        "caller_cancelled": asyncio.CancelledError(),
        "older_epoch": error(Reason.FORKED),
        "not_found": error(Reason.SESSION_NOT_FOUND),
        "failed_precondition": error(Reason.NOT_HOLDER),
        "out_of_range": error(Reason.COMPACTED),
    }
    return made[outcome] if outcome in made else error(Reason[outcome.upper()])


def test_settings() -> None:
    assert VECTORS["settings"] == {
        "consecutive_failures": FAILURES, "open_ms": OPEN_FOR * 1000, "half_open_attempts": 1,
    }


@pytest.mark.parametrize("outcome", VECTORS["outcomes"])
def test_outcomes(outcome: str) -> None:
    assert judge(failure_of(outcome)) is VERDICTS[VECTORS["outcomes"][outcome]]


@pytest.mark.parametrize("case", VECTORS["cases"], ids=lambda c: c["name"])
def test_case(case: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    now = 1000.0
    monkeypatch.setattr(circuitbreaker, "monotonic", lambda: now)
    breaker = Breaker("test")
    attempts = {}
    for i, step in enumerate(case["steps"]):
        now = 1000.0 + step["at_ms"] / 1000
        for _ in range(step.get("times", 1)):
            if "done" in step:
                breaker.report(attempts[step["done"]], judge(failure_of(step["outcome"])))
                continue
            attempt = breaker.allow()
            assert (attempt is not None) == step["allowed"], (i, step)
            if attempt is None:
                continue
            if "allow" in step:
                attempts[step["allow"]] = attempt
            else:
                breaker.report(attempt, judge(failure_of(step["call"])))
        assert breaker.state() == step["state"], (i, step)


def between(draw: Callable[[], float], least: float, most: float) -> None:
    """Assert that random delays stay within the bounds (ms) and come within 5% of both."""
    drawn = [draw() * 1000 for _ in range(2000)]
    slack = (most - least) / 20
    assert least <= min(drawn) <= least + slack
    assert most - slack <= max(drawn) <= most + 1e-6


@pytest.mark.parametrize("case", vectors("backoff.json")["cases"], ids=str)
def test_backoff(case: dict[str, Any]) -> None:
    """HF-11.7."""
    e = error(Reason.RATE_LIMITED)
    e.retry_after = case.get("retry_after_ms", 0) / 1000
    between(lambda: pause(case["failures"], e), case.get("least_ms", 0), case["most_ms"])


@pytest.mark.parametrize("case", vectors("renewal.json")["cases"], ids=str)
async def test_renewal(case: dict[str, Any]) -> None:
    """HF-11.1, HF-11.3."""
    w = World(ttl=case["ttl_ms"] // 1000)
    s = w.session
    between(lambda: s.until_renewal(case["failures"]), case["least_ms"], case["most_ms"] + 0.5)
    s.expires = 2**60
    w.at((case["risk_ms"] - 1) / 1000)
    s.inspect_once()
    assert not s.at_risk.is_set()
    w.at(case["risk_ms"] / 1000)
    s.inspect_once()
    assert s.at_risk.is_set()


@pytest.mark.parametrize("case", vectors("usable.json")["cases"], ids=lambda c: c["name"])
async def test_usable(case: dict[str, Any]) -> None:
    """HF-2.9, HF-11.2."""
    w = World(margin=case.get("safety_margin_ms", 0) / 1000)
    s = w.session
    s._anchor, s.expires, s.trip = None, 0, case.get("trip_ms", 0) * MS
    for anchor in case["anchors"]:
        s.anchor(
            Timing(anchor["sent_ms"] * MS, s.trip), types_pb.Stamp(time_ms=anchor["time_ms"]),
            types_pb.Deadlines(session_ms=case["session_ms"]),
        )
    op = w.submit()
    h = Hold(op, s, s.new_owner(), types_pb.Grant(id=1), 0)
    h.lease_ms, h.max_hold_ms = case.get("lease_ms", 0), case.get("max_hold_ms", 0)
    assert abs(h.usable() / MS - case["usable_ms"]) <= 1


@pytest.mark.parametrize(
    "case", vectors("errors.json")["cases"], ids=lambda c: f"{c['code']}-{c.get('reason', '')}"
)
def test_errors(case: dict[str, Any]) -> None:
    """HF-11.10, HF-11.7, HF-11.8."""
    details = []
    if case.get("reason"):
        message = errors_pb.Error(reason=errors_pb.ErrorReason[case["reason"]])
        details = [message]
    made = call_error(ConnectError(Code[case["code"].upper()], "m", details=details))
    assert made.reason.value == case["sdk"]
    assert isinstance(made, holdfast.UnavailableError) == case["unavailable"]
    assert retryable(made) == case["retry"]
    assert judge(made) is VERDICTS[case["breaker"]]


def test_errors_are_all() -> None:
    told = {c.get("reason") for c in vectors("errors.json")["cases"]}
    assert {r.name for r in errors_pb.ErrorReason} - {"UNSPECIFIED"} <= told


@pytest.mark.parametrize("kind", ["names", "namespaces"])
def test_names(url: str, kind: str) -> None:
    """HF-1.1, HF-1.2: the SDK passes names through unchanged, and the server validates them."""
    with Client(url, namespace="names") as named:
        for case in vectors("names.json")[kind]:
            text = case["text"] * case.get("repeat", 1) + case.get("tail", "")
            try:
                if kind == "names":
                    named.lock(text).try_acquire()
                else:
                    with Client(url, namespace=text) as c:
                        c.session_id()
                valid = True
            except holdfast.InvalidArgumentError:
                valid = False
            assert valid == case["valid"], ascii(text[:80])


def test_escape_segment(url: str, name: str) -> None:
    """HF-1.5"""
    cases = [*vectors("escape.json")["cases"], {"text": "\udc80", "segment": "%ED%B2%80"}]
    with Client(url) as c:
        for case in cases:
            assert holdfast.escape_segment(case["text"]) == case["segment"]
            assert c.lock(f"{name}/{case['segment']}").try_acquire()
