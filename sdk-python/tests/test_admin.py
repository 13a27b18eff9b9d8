"""Retries of administrative calls."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

import pytest

from conftest import fails_with
from holdfast import AsyncClient, Reason, UnavailableError
from holdfast._api import admin
from holdfast._gen.holdfast.v1 import admin_pb, errors_pb
from holdfast._runtime.engine import AsyncWait
from holdfast._transport.call import ADMIN
from holdfast._transport.command import Command
from nodes import FakeNode, drop, reject_with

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


@contextlib.asynccontextmanager
async def scripted(first, later) -> AsyncIterator[tuple[AsyncClient, FakeNode]]:
    node = FakeNode()
    node.handler = lambda body: (first if first and node.calls == 1 else later)(body)
    refusing = [] if first else ["http://127.0.0.1:9"]
    async with AsyncClient(*refusing, await node.start()) as client:
        yield client, node
    await node.stop()


@REMOVALS
@FIRST_ATTEMPTS
async def test_missing_target_is_success_only_after_an_uncertain_attempt(
    remove, first, uncertain: bool
) -> None:
    async with scripted(first, NOT_HOLDER) as (client, _):
        with contextlib.nullcontext() if uncertain else fails_with(Reason.NOT_HOLDER):
            await remove(client)


@FIRST_ATTEMPTS
async def test_uncertain_attempt_is_remembered(first, uncertain: bool) -> None:
    async with scripted(first, NO_QUORUM) as (client, node):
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
