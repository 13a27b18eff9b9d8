"""Acquires a lock again after each term: the loop behind `Election.lead` and `Group.run`."""

import os
from collections.abc import Awaitable, Callable

from .._errors import BusyError, HoldfastError, InvalidArgumentError, Reason, error
from .._runtime.engine import WaitStrategy
from .._session.state import HandleState
from .._transport.retry import retry_delay
from .._types import Claim
from .acquire import acquire
from .core import Core
from .options import Options
from .scope import Owner

_FINAL_REASONS = {
    Reason.PERMITS_MISMATCH,
    Reason.LOCK_ORDER_VIOLATED,
    Reason.DECLARATION_VIOLATED,
    Reason.UNAUTHENTICATED,
    Reason.PERMISSION_DENIED,
    Reason.CLOSED,
    Reason.RELEASED,
    Reason.SUSPENDED,  # Only an acquire with a wait limit fails with this.
}


class TermEnded(Exception):
    """Raised by a term to have the lock acquired again. The message is the cause."""


def is_final(e: HoldfastError) -> bool:
    """Report whether an acquire that failed with `e` must not be repeated."""
    return isinstance(e, (InvalidArgumentError, BusyError)) or e.reason in _FINAL_REASONS


async def repeat_terms[T](
    core: Core,
    strategy: WaitStrategy,
    claim: Claim,
    opts: Options,
    term: Callable[[HandleState, Owner], Awaitable[T]],
) -> T:
    """Acquire `claim` and run `term`, until that ends other than with `TermEnded`.

    A failed acquire is logged and repeated after a backoff, unless it `is_final` or was cancelled.
    """
    pid, log, failures = os.getpid(), core.config.logger, 0
    while True:
        state, failure = HandleState(in_block=True), None
        try:
            try:
                owner = await acquire(core, strategy, (claim,), opts, state)
            except HoldfastError as e:
                if is_final(e) or (opts.cancel is not None and opts.cancel.cancelled):
                    raise
                failures, failure = failures + 1, e
                log.warning("failed to acquire %s, and will try again: %s", claim.name, e)
            else:
                return await term(state, owner)
        except TermEnded as e:
            if os.getpid() != pid:  # The child must not compete with its parent.
                raise error(Reason.CLOSED, f"{claim.name}: the process has forked") from e.__cause__
            failures = 1
            if not core.closing.is_set() and (opts.cancel is None or not opts.cancel.cancelled):
                log.warning("%s will be acquired again: %s", claim.name, e, exc_info=e.__cause__)
            elif (cause := e.__cause__) is not None:
                log.warning("the function for %s failed as it stopped", claim.name, exc_info=cause)
        finally:
            state.dispose()
        await strategy.wait(opts.latch, core.closing, timeout=retry_delay(failures, failure))
