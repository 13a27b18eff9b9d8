"""Conversions between protobuf messages and SDK types."""

from holdfast._errors import LostReason
from holdfast._gen.holdfast.v1 import types_pb
from holdfast._protoconv import duration_to_proto, enum_name, lost_reason_from_name


def test_unknown_enum_value_is_named_by_number() -> None:
    assert enum_name(types_pb.EndReason(99)) == "99"


def test_end_reasons_map_to_lost_reasons() -> None:
    """HF-11.3."""
    assert {r.name: lost_reason_from_name(r.name) for r in types_pb.EndReason} == {
        "UNSPECIFIED": LostReason.EXPIRED,
        "RELEASED": LostReason.CLOSED,
        "CLOSED": LostReason.CLOSED,
        "ABANDONED": LostReason.EXPIRED,
        "SESSION_EXPIRED": LostReason.EXPIRED,
        "LEASE_EXPIRED": LostReason.EXPIRED,
        "MAX_HOLD_REACHED": LostReason.EXPIRED,
        "REVOKED": LostReason.REVOKED,
        "DEADLOCK_VICTIM": LostReason.VICTIM,
        "RESTORED": LostReason.FORKED,
        "MOVED": LostReason.REVOKED,
    }
    assert lost_reason_from_name("FUTURE_REASON") is LostReason.EXPIRED


def test_durations_are_rounded_up() -> None:
    result = duration_to_proto(1.0001)
    assert result is not None
    assert (result.seconds, result.nanos) == (1, 10**6)
    zero = duration_to_proto(0)
    assert zero is not None
    assert (zero.seconds, zero.nanos) == (0, 0)
    assert duration_to_proto(None) is None
