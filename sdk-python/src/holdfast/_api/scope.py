"""Owners, and the `with` blocks that enclose a caller (HF-11.5).

    async with client.lock("job"):               # owner 1: this task
        await asyncio.gather(step(), step())     # owners 2 and 3, each with the parent "job"

Owners are never inherited. The open `with` blocks are: a context variable holds them as an immutable
tuple, so a task sees only the blocks that were open when its context was copied.
"""

from __future__ import annotations

import asyncio
import functools
import gc
import weakref
from contextvars import Context, ContextVar
from typing import Any, NamedTuple

from .._runtime.threads import current_thread
from .._session.state import HandleState


class Identity:
    """The key under which a client finds an owner's state in its current session."""


class Owner:
    """An explicit owner: all acquires of one client that pass it as `owner` share their locks.

    They re-enter instead of excluding each other, in any thread or task. `Owner()` has no parents, so
    it waits even for the enclosing `with` blocks. `Handle.owner` keeps the handle's parents (HF-11.5).
    An owner is safe for concurrent use.
    """

    def __init__(self) -> None:
        self._identity = Identity()
        self._enclosing: tuple[HandleState, ...] = ()  # outermost first


class Caller(Identity):
    """The default owner: one task, greenlet or thread within one context."""

    def __init__(self, key: tuple[int, int], runner: object, context: Context) -> None:
        forget = functools.partial(_callers.pop, key)  # before either id() can be reused
        self.runner = weakref.ref(runner, forget)
        self.context = weakref.ref(context, forget)
        self._is_task = isinstance(runner, asyncio.Future)

    def is_finished_task(self) -> bool:
        task: Any = self.runner()
        return self._is_task and (task is None or task.done())


class _Block(NamedTuple):
    state: HandleState
    parents: tuple[HandleState, ...]  # the handle's parents that did not already enclose the block
    caller: Caller  # the caller that opened the block


_callers: dict[tuple[int, int], Any] = {}
_probe: ContextVar[None] = ContextVar("holdfast.probe")
_blocks: ContextVar[tuple[_Block, ...]] = ContextVar("holdfast.blocks", default=())


def current_runner() -> object:
    """Return the current asyncio task, or else the current greenlet or thread."""
    try:
        task = asyncio.current_task()
    except RuntimeError:  # no event loop is running
        task = None
    return current_thread() if task is None else task


def _current_context() -> Context:
    """Return the current context itself. contextvars only offers copies, but a token refers to it.

    A marker stored in the context would not do: copies inherit it, and asgiref copies it back.
    """
    (context,) = [r for r in gc.get_referents(_probe.set(None)) if isinstance(r, Context)]
    return context


def current_caller() -> Caller:
    runner, context = current_runner(), _current_context()
    key = id(runner), id(context)
    caller: Caller = _callers.get(key) or _callers.setdefault(key, Caller(key, runner, context))
    return caller


def open_block(state: HandleState, owner: Owner) -> None:
    """Make a handle and its parents enclose the current context until the handle is released."""
    caller = current_caller()
    known = set(enclosing(caller))
    block = _Block(
        state, tuple([state for state in owner._enclosing if state not in known]), caller
    )
    _blocks.set((*_open_blocks(), block))


def _open_blocks() -> list[_Block]:
    return [b for b in _blocks.get() if b.state in b.state.hold.handles]


def prune_blocks() -> None:
    """Drop finished blocks from the current context. Other contexts just ignore them."""
    _blocks.set(tuple(_open_blocks()))


def enclosing(caller: Caller) -> tuple[HandleState, ...]:
    """Return the handles of the blocks around the caller, outermost first.

    Tasks that were given the same Context object see each other's blocks, but are not inside them.
    """
    context = caller.context()
    blocks = [b for b in _open_blocks() if b.caller is caller or b.caller.context() is not context]
    return tuple([state for b in blocks for state in (*b.parents, b.state) if state.active])
