"""The clients, handles and running commands that the runner has created."""

import asyncio
import contextvars
import threading
from typing import Any

from gen.holdfast.conformance.v1 import driver_pb as pb

import holdfast
from holdfast import Cancel


class Job:
    """A command in progress."""

    def __init__(self, command: pb.Command) -> None:
        self.command = command
        self.cancel = Cancel()  # cancels a blocking call
        self.task: asyncio.Task[Any] | None = None  # runs an asyncio call
        self.step, self.async_step = threading.Event(), asyncio.Event()  # set by `Proceed`
        self.fail = False  # whether that asked the functions of a `Work` to fail
        self.election: Any = None  # of a `Work` that leads

    def proceed(self, *, fail: bool) -> None:
        self.fail = fail
        self.step.set()
        loop.call_soon_threadsafe(self.async_step.set)

    def stop(self) -> None:
        self.cancel.cancel()
        loop.call_soon_threadsafe(self._stop_task)

    def _stop_task(self) -> None:
        # A shared task may already be running a later command, which must not be cancelled.
        if self.task is not None and jobs.get(self.command.id) is self:
            self.task.cancel()


class HandleEntry:
    """A handle and, if it came from a campaign, its election."""

    def __init__(self, handle: Any, election: Any = None) -> None:
        self.handle, self.election = handle, election
        self.item = ""  # from a pool
        self.block: contextvars.Context | None = None  # a context inside the handle's block


clients: dict[str, Any] = {}
handles: dict[str, HandleEntry] = {}
handles_by_client: dict[str, list[str]] = {}  # by client
owners: dict[str, dict[str, holdfast.Owner]] = {}  # by client and name
declarations: dict[str, dict[str, holdfast.Declaration]] = {}  # by client and job
pools: dict[str, dict[str, Any]] = {}  # by client and name
jobs: dict[int, Job] = {}
loop = asyncio.new_event_loop()
unhandled: list[object] = []
