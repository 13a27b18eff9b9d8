"""Callers, owners, and the `with` blocks that enclose a caller (HF-11.5).

    async with client.lock("job"):               # a block
        async with client.rlock("job"):          # a reentrant lock enters it
            ...
        await asyncio.gather(step(), step())     # tasks that inherit the context are inside it too

A context variable holds the open blocks as an immutable tuple, so a task sees only the blocks that
were open when its context was copied.
"""

import asyncio
import threading
import weakref
from contextvars import ContextVar
from typing import Any, NamedTuple

from .._runtime.threads import current_thread
from .._session.state import HandleState


class Identity:
    """The key under which a client finds an owner's state in its current session."""


class Owner:
    """An explicit owner: all acquires of one client that pass it as `owner` share their locks.

    They do not exclude each other, in any thread or task. `Owner()` does not enter the enclosing
    `with` blocks. `Handle.owner` keeps the handle's parents (HF-11.5). An owner is safe for
    concurrent use.
    """

    def __init__(self) -> None:
        self._identity = Identity()
        # Both are ordered outermost first, and no handle is in both.
        self._parents: tuple[HandleState, ...] = ()
        self._enclosing: tuple[HandleState, ...] = ()
        # The permit of a group's member, which outlasts this owner's partition. No request lists it.
        self._permit: HandleState | None = None

    @property
    def _ancestors(self) -> tuple[HandleState, ...]:
        return (*self._enclosing, *self._parents)


class Caller(NamedTuple):
    """A thread or greenlet, and the asyncio task that it is running, if any."""

    thread: weakref.ref[Any]
    task: weakref.ref[Any] | None

    def runner(self) -> Any:
        """Return the task, or else the thread or greenlet. It is None once that is collected."""
        return (self.task or self.thread)()


def current_caller() -> Caller:
    loop = asyncio._get_running_loop()  # It is exported, and cheaper than catching an exception.
    task = None if loop is None else asyncio.current_task(loop)
    refs = weakref.ref(current_thread()), None if task is None else weakref.ref(task)
    return tuple.__new__(Caller, refs)  # A third of the cost of the generated constructor.


class Held(NamedTuple):
    """A handle, and the owner that records how it was acquired."""

    state: HandleState
    owner: Owner


_blocks: ContextVar[tuple[Held, ...]] = ContextVar("holdfast.blocks", default=())


def open_block(state: HandleState, owner: Owner) -> None:
    """Move a handle to the caller, and make it enclose the current context until it is released."""
    state.caller, state.thread_id, state.in_block = current_caller(), threading.get_ident(), True
    _blocks.set((*open_blocks(), Held(state, owner)))


def open_only_block(state: HandleState, owner: Owner) -> None:
    """Like `open_block`, for a handle that the caller has just acquired outside any block."""
    _blocks.set((tuple.__new__(Held, (state, owner)),))


def open_blocks() -> list[Held]:
    """Return the blocks of the current context, outermost first. Their locks may be lost."""
    return [block for block in _blocks.get() if block.state in block.state.hold.handles]


def prune_blocks() -> None:
    """Drop finished blocks from the current context. Other contexts just ignore them."""
    _blocks.set(tuple(open_blocks()))
