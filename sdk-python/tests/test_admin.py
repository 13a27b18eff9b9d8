"""Retries of administrative calls."""

from __future__ import annotations

import pytest

import holdfast
from holdfast import AsyncClient
from holdfast._api import admin
from holdfast._gen.holdfast.v1 import errors_pb
from nodes import FakeNode, reject_with


async def test_revoke_succeeds_if_retry_finds_grant_ended() -> None:
    node = FakeNode()
    not_holder = reject_with(errors_pb.ErrorReason.NOT_HOLDER, code="failed_precondition")
    unknown = reject_with(errors_pb.ErrorReason.OUTCOME_UNKNOWN)
    node.handler = lambda body: (unknown if node.calls == 1 else not_holder)(body)
    async with AsyncClient(await node.start()) as client:
        await client.admin.revoke_grant("7-1")
        with pytest.raises(holdfast.NotHolderError):
            await client.admin.revoke_grant("7-1")
    await node.stop()


async def test_admin_calls_use_call_timeout_if_longer(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(admin, "ADMIN_TIMEOUT", 0.001)
    node = FakeNode()
    not_holder = reject_with(errors_pb.ErrorReason.NOT_HOLDER, code="failed_precondition")
    unknown = reject_with(errors_pb.ErrorReason.OUTCOME_UNKNOWN)
    node.handler = lambda body: (unknown if node.calls < 3 else not_holder)(body)
    async with AsyncClient(await node.start(), call_timeout=20) as client:
        await client.admin.revoke_grant("7-1")
    assert node.calls == 3
    await node.stop()
