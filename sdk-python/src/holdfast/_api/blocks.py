"""Pairs `__exit__` with `__enter__` on a lock object that several callers use at once."""

from dataclasses import dataclass

from .._errors import LostError
from .._session.state import HandleState
from .core import Core
from .handle import begin_release, check
from .scope import current_caller, open_blocks


@dataclass(eq=False, slots=True)
class Entry[T]:
    state: HandleState
    value: T
    exit_call: object = None


class OpenBlocks[T]:
    """The open blocks of one lock object.

    An exit belongs to the innermost block of the same caller and context, or else to the only open
    block. If neither applies, a guess could release a lock that is in use, so the locks are kept until
    all remaining blocks have ended.

    `call` is any object that is unique to one call of `__exit__`. It makes the methods idempotent, so
    that they can be repeated after a KeyboardInterrupt.
    """

    def __init__(self, core: Core) -> None:
        self._core = core
        self._entries: list[Entry[T]] = []
        # Exits by id(), and whether they have finished. The reference keeps the ID unique.
        self._unmatched: dict[int, tuple[object, bool]] = {}
        self._warned = False
        self._pid = core.pid

    def __len__(self) -> int:
        return len(self._open())

    def add(self, state: HandleState, value: T) -> None:
        with self._core.lock:
            if self._pid != self._core.pid:  # other threads did not survive the fork
                self._entries = [e for e in self._entries if e.state.caller == state.caller]
                self._pid, self._unmatched = self._core.pid, {}
            self._entries.append(Entry(state, value))

    def discard(self, state: HandleState) -> None:
        """Release a block's lock, if that has not been done, and forget the block."""
        state.dispose()
        with self._core.lock:
            self._entries = [e for e in self._entries if e.state is not state]

    def own(self) -> list[Entry[T]]:
        """Return the blocks that the caller has opened in this context, outermost first."""
        caller, visible = current_caller(), {block.state for block in open_blocks()}
        with self._core.lock:
            return [
                e
                for e in self._open()
                if e.state.caller == caller and (e.state in visible or e.state.released)
            ]

    def begin_exit(self, call: object, *, failed: bool) -> T | None:
        """Return the value of the block that is ending, or None if it cannot be identified."""
        entry = self._match(call)
        if entry is not None:
            return entry.value
        if not self._warned:
            self._warned = True
            self._core.config.logger.warning(
                "cannot tell which of several blocks on one lock object has ended, so all stay "
                "locked until the last one ends; create a lock object for each block"
            )
        for candidate in self._open():
            error = check(self._core, candidate.state)
            if isinstance(error, LostError) and not failed:
                raise error
        return None

    def finish_exit(self, call: object) -> None:
        entry = self._match(call)
        if entry is not None:
            self.discard(entry.state)
            if not self._unmatched:
                return
        with self._core.lock:
            if entry is None:
                self._unmatched[id(call)] = call, True
            finished = sum([done for _, done in self._unmatched.values()])
            if not finished or finished < len(self._open()):
                return
            ended, self._unmatched = self._open(), {}
            for entry in ended:
                entry.exit_call = call
        for entry in ended:
            begin_release(self._core, entry.state)
            self.discard(entry.state)

    def _open(self) -> list[Entry[T]]:
        return [e for e in self._entries if e.exit_call is None]

    def _match(self, call: object) -> Entry[T] | None:
        with self._core.lock:
            if self._unmatched and id(call) in self._unmatched:
                return None
            if len(self._entries) == 1:  # The common case, which needs none of the searches below.
                only = self._entries[0]
                if only.exit_call is None or only.exit_call is call:
                    only.exit_call = call
                    return only
            matches = [e for e in self._entries if e.exit_call is call] or self._open()
            if len(matches) > 1:
                matches = self.own()
            if not matches or not _may_end(matches[-1].state, matches[:-1]):
                self._unmatched[id(call)] = call, False
                return None
            matches[-1].exit_call = call
            return matches[-1]


def _may_end[T](innermost: HandleState, outer: list[Entry[T]]) -> bool:
    """Report whether the innermost block stays protected if it is not the one that is ending.

    Generators on one thread can leave their blocks in any order.
    """
    claims = innermost.hold.claims
    return not innermost.active or all(
        e.state.active and (e.state.hold.claims == claims or e.state.hold.covers(claims))
        for e in outer
    )
