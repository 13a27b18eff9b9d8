"""HF-11.18: a refused session is bounded by the wait limit, not by the call timeout."""

import pytest

from conftest import fails_with
from holdfast import AsyncClient, Reason
from holdfast._gen.holdfast.v1.errors_pb import ErrorReason
from nodes import FakeNode, reject_with


@pytest.mark.parametrize("wait", [0, 0.001, 1.5])
async def test_refused_session_fails_with_rate_limited(
    node: FakeNode, wait: float
) -> None:
    node.handler = reject_with(ErrorReason.RATE_LIMITED, retry_after=20)
    async with AsyncClient(node.url, call_timeout=1) as client:
        with fails_with(Reason.RATE_LIMITED):
            await client.lock("a").acquire(wait=wait)
    assert node.calls == 1
