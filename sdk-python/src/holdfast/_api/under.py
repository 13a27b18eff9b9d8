"""`under`: runs a block under a grant that another process acquired."""

import functools
from typing import Any, cast

from .._errors import HoldfastError, LostError, closed_error
from .._protoconv import lost_reason_from_name
from .._runtime import clock
from .._runtime.engine import AsyncWait, BlockingWait, WaitStrategy, run_blocking
from .._session.borrowed import BorrowedSession, Renewal, shows_ended
from .._session.state import HandleState
from .._transport.router import Router
from .async_lock import AsyncHandleSignals, CancelOnLoss
from .base import HandleBase
from .blocks import OpenBlocks
from .core import Core
from .detached import CONTROL, parse_ref, reject_cached, renew_command
from .lock import HandleSignals
from .ownership import enclosing_handles
from .scope import Owner

_blocking, _awaiting = BlockingWait(), AsyncWait()


class BorrowedGrant(HandleSignals):
    """The grant of a `Client.under` block. Safe for concurrent use.

    Like a `Handle`, it has the fencing token, reports a loss and can be the `parent` of an acquire.
    It cannot release or change the grant, and counts as released once the block has ended.
    """


class AsyncBorrowedGrant(AsyncHandleSignals):
    """The grant of an `AsyncClient.under` block. Safe for concurrent use.

    Like an `AsyncHandle`, it has the fencing token, reports a loss and can be the `parent` of an
    acquire. It cannot release or change the grant, and counts as released once the block has ended.
    """


class _UnderBase[G: HandleBase]:
    def __init__(self, core: Core, ref: str) -> None:
        self._core, self._ref = core, ref
        self._grant_id, self._session_id = parse_ref(ref)
        self._blocks: OpenBlocks[tuple[G, CancelOnLoss | None]] = OpenBlocks(core)

    async def _borrow(self, strategy: WaitStrategy, state: HandleState, grant_type: type[G]) -> G:
        """Renew the grant and open its block. On any exception, the caller must dispose of `state`."""
        core, config = self._core, self._core.config
        rpc = renew_command(config.namespace, self._grant_id, self._session_id)

        async def renew(router: Router) -> Renewal:
            return await router.call_with_retry(CONTROL, rpc)

        core.check_fork()
        async with core.in_use(strategy):
            try:
                first = await core.run_job(strategy, f"renew {self._ref}", renew, acquiring=True)
            except HoldfastError as e:
                if shows_ended(e):
                    reason = lost_reason_from_name(e.ended)
                    raise LostError(f"grant {self._ref}", 0, reason, e.message) from None
                raise
            reject_cached(self._ref, first[0])
            with core.lock:  # A close either sees the session, or is seen here.
                if core.closing.is_set():
                    raise closed_error()
                engine, router = core.start()
                session = BorrowedSession(
                    self._session_id,
                    first,
                    functools.partial(renew, router),
                    engine=engine,
                    transport=router.current,
                    lock=core.session_lock,
                    clock=clock.boottime_ns,
                    log=config.logger,
                    namespace=config.namespace,
                    margin=config.safety_margin,
                    on_loss=core.telemetry.lost,
                )
                with session.lock:
                    session.hold.add(state)
                core.sessions.add(session)
                engine.call_soon(session.start)
        owner = Owner()
        owner._parents, owner._enclosing = (state,), tuple(enclosing_handles(core))
        grant = grant_type(core, state, owner)
        grant._enter()
        return grant

    async def _give_back(self, strategy: WaitStrategy, grant: G, *, failed: bool) -> None:
        """End the block. Unless it `failed`, first find out whether the grant has ended unnoticed."""
        if not failed and grant.held:
            session = cast(BorrowedSession, grant._state.hold.session)
            # If the cluster does not respond, the local deadline decides.
            job = session.engine.job(session.renew())
            try:
                await strategy.wait(job.done, timeout=self._core.config.call_timeout)
            finally:
                job.cancel()
        await grant._exit(strategy, failed=failed)


class Under(_UnderBase[BorrowedGrant]):
    def __enter__(self) -> BorrowedGrant:
        state = HandleState(in_block=True)
        try:
            grant = run_blocking(self._borrow(_blocking, state, BorrowedGrant))
            self._blocks.add(state, (grant, None))
            return grant
        except BaseException:
            self._blocks.discard(state)
            raise

    def __exit__(self, *exc_info: Any) -> None:
        failed = exc_info[0] is not None
        try:
            if (block := self._blocks.begin_exit(exc_info, failed=failed)) is not None:
                run_blocking(self._give_back(_blocking, block[0], failed=failed))
        finally:
            self._blocks.finish_exit(exc_info)


class AsyncUnder(_UnderBase[AsyncBorrowedGrant]):
    def __init__(self, core: Core, ref: str, cancel_on_loss: bool) -> None:
        super().__init__(core, ref)
        self._cancel_on_loss = cancel_on_loss

    async def __aenter__(self) -> AsyncBorrowedGrant:
        state = HandleState(in_block=True)
        try:
            grant = await self._borrow(_awaiting, state, AsyncBorrowedGrant)
            self._blocks.add(state, (grant, CancelOnLoss(state) if self._cancel_on_loss else None))
            return grant
        except BaseException:
            self._blocks.discard(state)
            raise

    async def __aexit__(self, *exc_info: Any) -> None:
        failed = exc_info[0] is not None
        try:
            if (block := self._blocks.begin_exit(exc_info, failed=failed)) is None:
                return
            grant, guard = block
            lost = guard.leave(exc_info[1]) if guard is not None else None
            await self._give_back(_awaiting, grant, failed=failed)
        finally:
            self._blocks.finish_exit(exc_info)
        if lost is not None:
            raise lost from exc_info[1]
