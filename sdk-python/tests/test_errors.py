"""The exception classes."""

from __future__ import annotations

import pickle

import holdfast
from holdfast import Reason, fence
from holdfast._errors import error, retryable
from holdfast._gen.holdfast.v1 import errors_pb, types_pb
from holdfast._protoconv import error_from_proto


def test_errors_can_be_pickled() -> None:
    """multiprocessing.Pool breaks on an exception that cannot be unpickled."""
    lost = holdfast.LostError("a", 7, holdfast.LostReason.REVOKED, "why")
    invalid = holdfast.InvalidNameError("name: empty", field="name", limit="1 to 512 bytes")
    invalid.retry_after = 3.0
    for e in (lost, invalid, fence.StaleError("r", 5, 7), fence.StaleError("r", 0)):
        restored = pickle.loads(pickle.dumps(e))
        assert type(restored) is type(e)
        assert str(restored) == str(e)
        assert vars(restored) == vars(e)
        assert restored.args == e.args


def test_every_reason_has_an_exported_class() -> None:
    """HF-11.10."""
    wire = {r.name for r in errors_pb.ErrorReason} - {"UNSPECIFIED"}
    assert wire <= set(Reason.__members__)
    rejections = {"HELD", "WAIT_LIMIT_REACHED", "CANCELLED", "DEADLOCK_VICTIM", "REVOKED"}
    others = {"UNSPECIFIED", "GRANTED", "QUEUED", "SESSION_ENDED"}
    assert {o.name for o in types_pb.Outcome} == rejections | others
    classes = set()
    for reason in Reason:
        result = error(reason) if reason is not Reason.LOST else holdfast.LostError("a", 1)
        assert result.reason is reason
        assert getattr(holdfast, type(result).__name__) is type(result)
        assert str(result)
        classes.add(type(result))
    assert len(classes) == len(Reason)
    for name in wire:
        value = errors_pb.ErrorReason[name]
        assert error_from_proto(errors_pb.Error(reason=value, message="m")).reason.name == name


def test_unknown_reason_is_internal_and_not_retryable() -> None:
    result = error_from_proto(errors_pb.Error(reason=999, message="new"))
    assert isinstance(result, holdfast.InternalError)
    assert not retryable(result)


def test_error_formatting() -> None:
    e = error(Reason.UNAVAILABLE, "get a", cause=ConnectionError("refused"), hint="is it up?")
    assert str(e) == "get a: refused (hint: is it up?)"
    assert repr(e) == "UnavailableError('get a')"
    assert str(holdfast.HeldError()) == "held"
