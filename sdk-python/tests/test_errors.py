"""The exception classes."""

import copy
import json
import pickle

import pytest

import holdfast
from holdfast import Reason, fence
from holdfast._errors import error, has_reason, retryable
from holdfast._gen.holdfast.v1 import errors_pb, types_pb
from holdfast._protoconv import error_from_proto


def test_errors_can_be_pickled() -> None:
    """multiprocessing.Pool breaks on an exception that cannot be unpickled."""
    lost = holdfast.LostError("a", 7, holdfast.LostReason.REVOKED, "why")
    invalid = error(Reason.INVALID_NAME, "name: empty", field="name", limit="1 to 512 bytes")
    invalid.retry_after = 3.0
    for e in (lost, invalid, fence.StaleError("r", 5, 7), fence.StaleError("r", 0)):
        for restored in (pickle.loads(pickle.dumps(e)), copy.copy(e), copy.deepcopy(e)):
            assert type(restored) is type(e)
            assert str(restored) == str(e)
            assert vars(restored) == vars(e)
            assert restored.args == e.args
    for e in (lost, invalid):  # Celery's JSON result backend keeps only the class and `args`.
        assert type(e)(*json.loads(json.dumps(e.args))).reason is e.reason


def test_clients_and_locks_explain_why_they_cannot_be_pickled() -> None:
    client = holdfast.Client("http://127.0.0.1:9", auth_token="secret")
    others = holdfast.AsyncClient("http://127.0.0.1:9"), client.election("a")
    for value in (client, client.lock("a"), client.rlock("a"), client.semaphore("a"), *others):
        assert "secret" not in repr(vars(value)) + repr(client._core.config)
        with pytest.raises(TypeError, match="belongs to the process that created it"):
            pickle.dumps(value)


def test_every_reason_has_an_exported_class() -> None:
    """HF-11.10."""
    wire = {r.name for r in errors_pb.ErrorReason} - {"UNSPECIFIED"}
    assert wire <= set(Reason.__members__)
    rejections = {"HELD", "WAIT_LIMIT_REACHED", "CANCELLED", "DEADLOCK_VICTIM", "REVOKED"}
    rejections.add("SUSPENDED")
    others = {"UNSPECIFIED", "GRANTED", "QUEUED", "SESSION_ENDED"}
    assert {o.name for o in types_pb.Outcome} == rejections | others
    classes = set()
    for reason in Reason:
        result = error(reason) if reason is not Reason.LOST else holdfast.LostError("a", 1)
        assert result.reason is reason
        assert getattr(holdfast, type(result).__name__) is type(result)
        assert str(result)
        classes.add(type(result))
    assert len(classes) == 6
    for name in wire:
        value = errors_pb.ErrorReason[name]
        assert error_from_proto(errors_pb.Error(reason=value, message="m")).reason.name == name


def test_unknown_reason_is_internal_and_not_retryable() -> None:
    result = error_from_proto(errors_pb.Error(reason=999, message="new"))
    assert has_reason(result, Reason.INTERNAL)
    assert not retryable(result)


def test_error_formatting() -> None:
    e = error(Reason.UNAVAILABLE, "get a", cause=ConnectionError("refused"), hint="is it up?")
    assert str(e) == "get a: refused (hint: is it up?)"
    assert repr(e) == "UnavailableError('get a', UNAVAILABLE)"
    assert str(error(Reason.HELD)) == "held"
