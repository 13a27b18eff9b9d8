"""Pools: any free item of a list, which is the slot of a numbered permit (HF-27.10)."""

from collections.abc import Iterable, Set
from dataclasses import replace
from typing import Any, Unpack

from .._errors import BusyError, InvalidArgumentError, Reason, error
from .._session.state import HandleState
from .async_lock import AsyncAcquirable, AsyncHandle
from .base import MAX_SLOTS, AcquireOptions, HandleBase, LockBase, semaphore_claim
from .core import Core
from .lock import Acquirable, Handle
from .options import Options


def _refuse_repeats(items: Iterable[object]) -> None:
    """Refuse a repeated item, which two holders would get at once. The error shows no item,
    because it may be a credential."""
    seen: dict[object, int] = {}
    for i, item in enumerate(items):
        try:
            first = seen.setdefault(item, i)
        except TypeError:  # unhashable
            continue
        if first != i:
            raise InvalidArgumentError(
                f"items: item {i} repeats item {first}, so it would have two holders", field="items"
            )


class _PoolBase[T](LockBase):
    _permits: LockBase  # acquires the claims

    def __init__(self, core: Core, name: str, items: Iterable[T], defaults: Options) -> None:
        # The order of a set differs between processes, which would give one item to two holders.
        unordered = isinstance(items, Set) and not isinstance(items, type({}.keys()))
        if (
            unordered
            or isinstance(items, (str, bytes, bytearray))
            or not isinstance(items, Iterable)
        ):
            raise InvalidArgumentError(
                f"items: must be a list, got {type(items).__name__}",
                field="items",
                hint="all users of a pool must list the same items in the same order",
            )
        self._items = tuple(items)
        if not self._items:
            raise InvalidArgumentError("items: a pool needs at least one", field="items")
        _refuse_repeats(self._items)
        claim = semaphore_claim(name, len(self._items), 1, numbered=True)
        super().__init__(core, (claim,), defaults)

    @property
    def items(self) -> tuple[T, ...]:
        """The items. Slot i of the semaphore stands for item i."""
        return self._items

    def _assign[H: HandleBase](self, handle: H) -> tuple[T, H]:
        """Return the item of a new handle, and prefer it from now on."""
        (claim,), slot = self._claims, handle.slots[0]
        if slot >= len(self._items):
            raise error(
                Reason.PERMITS_MISMATCH,
                f"{claim.name}: slot {slot} was granted, but the pool has {len(self._items)} items",
            )
        recent = tuple(dict.fromkeys((slot, *claim.slots)))[:MAX_SLOTS]
        self._claims = self._permits._claims = (replace(claim, slots=recent),)
        return self._items[slot], handle


class Pool[T](_PoolBase[T]):
    """A list of items, each of which has one holder at a time. Safe for concurrent use.

    `with pool as (item, handle):` holds any free item for the duration of a block. The pool prefers
    the items that it has held most recently. In other respects it is a `Semaphore`.
    """

    def __init__(self, core: Core, name: str, items: Iterable[T], defaults: Options) -> None:
        super().__init__(core, name, items, defaults)
        self._permits: Acquirable = Acquirable(core, self._claims, defaults)

    def acquire(self, **options: Unpack[AcquireOptions]) -> tuple[T, Handle]:
        """Wait for a free item, and return it with its handle. Raises as `Lock.acquire`."""
        opts, state = self._defaults.updated(options, AcquireOptions), HandleState()
        try:
            return self._assign(self._permits._acquire(opts, state))
        except BaseException:
            state.dispose()
            raise

    def try_acquire(self, **options: Unpack[AcquireOptions]) -> tuple[T, Handle] | None:
        """Acquire an item without waiting. Returns None only if other owners have them all."""
        options["wait"] = 0
        try:
            return self.acquire(**options)
        except BusyError:
            return None

    def __enter__(self) -> tuple[T, Handle]:
        state = HandleState(in_block=True)
        try:
            return self._assign(self._permits._open_block(state))
        except BaseException:
            self._permits._blocks.discard(state)
            raise

    def __exit__(self, *exc_info: Any) -> None:
        try:
            self._permits._close_block(exc_info)
        finally:
            self._permits._blocks.finish_exit(exc_info)


class AsyncPool[T](_PoolBase[T]):
    """A list of items, each of which has one holder at a time. Safe for concurrent use.

    `async with pool as (item, handle):` holds any free item for the duration of a block. The pool
    prefers the items that it has held most recently. In other respects it is an `AsyncSemaphore`.
    """

    def __init__(self, core: Core, name: str, items: Iterable[T], defaults: Options) -> None:
        super().__init__(core, name, items, defaults)
        self._permits: AsyncAcquirable = AsyncAcquirable(core, self._claims, defaults)

    async def acquire(self, **options: Unpack[AcquireOptions]) -> tuple[T, AsyncHandle]:
        """Wait for a free item, and return it with its handle. Raises as `AsyncLock.acquire`."""
        opts, state = self._defaults.updated(options, AcquireOptions), HandleState()
        try:
            return self._assign(await self._permits._acquire(opts, state))
        except BaseException:
            state.dispose()
            raise

    async def try_acquire(self, **options: Unpack[AcquireOptions]) -> tuple[T, AsyncHandle] | None:
        """Acquire an item without waiting. Returns None only if other owners have them all."""
        options["wait"] = 0
        try:
            return await self.acquire(**options)
        except BusyError:
            return None

    async def __aenter__(self) -> tuple[T, AsyncHandle]:
        state = HandleState(in_block=True)
        try:
            return self._assign(await self._permits._open_block(state))
        except BaseException:
            self._permits._blocks.discard(state)
            raise

    async def __aexit__(self, *exc_info: Any) -> None:
        await self._permits.__aexit__(*exc_info)
