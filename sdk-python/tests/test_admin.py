"""Retries of administrative calls."""

import asyncio
import contextlib

import pytest

from conftest import fails_with
from holdfast import AsyncClient, Reason, UnavailableError
from holdfast._gen.holdfast.v1 import admin_pb, errors_pb
from holdfast._runtime.engine import AsyncWait
from holdfast._transport.call import ADMIN, ADMIN_TIMEOUT
from holdfast._transport.command import Command
from nodes import FakeNode, drop, reject_with
from simulation import Simulation

NOT_HOLDER = reject_with(errors_pb.ErrorReason.NOT_HOLDER, code="failed_precondition")
NO_QUORUM = reject_with(errors_pb.ErrorReason.NO_QUORUM)
FIRST_ATTEMPTS = pytest.mark.parametrize(
    ("first", "uncertain"),
    [
        (reject_with(errors_pb.ErrorReason.OUTCOME_UNKNOWN), True),
        (drop, True),
        (NO_QUORUM, False),
        (None, False),
    ],
    ids=["outcome unknown", "connection lost", "no quorum", "connection refused"],
)
REMOVALS = pytest.mark.parametrize(
    "remove",
    [lambda c: c.admin.revoke_grant("7-1"), lambda c: c.release_detached("7-1")],
    ids=["revoke", "release"],
)


def scripted(node: FakeNode, first, later) -> AsyncClient:
    node.handler = lambda body: (first if first and node.calls == 1 else later)(body)
    refusing = [] if first else ["http://127.0.0.1:9"]
    return AsyncClient(*refusing, node.url)


@REMOVALS
@FIRST_ATTEMPTS
async def test_missing_target_is_success_only_after_an_uncertain_attempt(
    node: FakeNode, remove, first, uncertain: bool
) -> None:
    async with scripted(node, first, NOT_HOLDER) as client:
        with contextlib.nullcontext() if uncertain else fails_with(Reason.NOT_HOLDER):
            await remove(client)


@FIRST_ATTEMPTS
async def test_uncertain_attempt_is_remembered(node: FakeNode, first, uncertain: bool) -> None:
    async with scripted(node, first, NO_QUORUM) as client:
        command = Command(lambda stubs: stubs.admin.thaw(admin_pb.ThawRequest()))
        _, router = client._core.start()

        async def attempts() -> None:
            while node.calls < 2:
                with contextlib.suppress(UnavailableError):
                    await router.seed.call_once(ADMIN, command)

        await client._core.run_job(AsyncWait(), "thaw", lambda _: attempts())
        with fails_with(Reason.OUTCOME_UNKNOWN if uncertain else Reason.UNAVAILABLE):
            await client._core.run_job(
                AsyncWait(), "thaw", lambda _: asyncio.sleep(60), 0.01, command=command
            )


@pytest.mark.parametrize(("call_timeout", "expected"), [(1, ADMIN_TIMEOUT), (100, 100)])
async def test_admin_calls_use_call_timeout_if_longer(
    simulation: Simulation, node: FakeNode, call_timeout: float, expected: float
) -> None:
    node.handler = NO_QUORUM
    async with AsyncClient(node.url, call_timeout=call_timeout) as client:
        with pytest.raises(UnavailableError):
            await client.admin.revoke_grant("7-1")
        assert simulation.now == expected
