"""Celery tasks that run on one worker at a time. Requires the `celery` extra."""

import functools
import inspect
import logging
from collections.abc import Callable
from contextvars import ContextVar
from typing import Literal, Unpack

import celery

from .._api.base import AcquireOptions
from .._api.client import Client
from .._api.decorators import (
    format_lock_name,
    function_name,
    reject_lazy_function,
    reject_lazy_result,
)
from .._api.lock import Handle
from .._errors import BusyError

_logger = logging.getLogger(__name__)
_handle: ContextVar[Handle] = ContextVar("holdfast.celery.handle")


def singleton[**P, R](
    client: Client,
    name: str | Callable[..., str],
    *,
    on_busy: Literal["skip", "retry"] = "skip",
    **options: Unpack[AcquireOptions],
) -> Callable[[Callable[P, R]], Callable[P, R | None]]:
    """Return a decorator that holds a lock while a task runs. Place it below `@app.task`.

    `name` is a format string over the task's arguments, such as `"reports/{day}"`, or a callable
    that receives them. Among the `options`, `wait` defaults to 0, `background` to True, and
    `metadata` to the task's name and ID.

    If the lock is busy, "skip" makes the task succeed with the result None, and "retry" calls
    `Task.retry`, subject to the task's `default_retry_delay` and `max_retries`. A task that is
    already being retried is never skipped, because its previous attempt may be what blocks it.

    The task fails with `LostError` if it returns after losing the lock (HF-11.3), and with
    `UnavailableError` if the cluster cannot be reached or has suspended the request (HF-4.14).
    """
    if on_busy not in ("skip", "retry"):
        raise ValueError(f"on_busy: must be 'skip' or 'retry', got {on_busy!r}")

    def decorate(fn: Callable[P, R]) -> Callable[P, R | None]:
        if isinstance(fn, celery.Task):
            raise TypeError("@singleton must be below @app.task, or workers would bypass it")
        reject_lazy_function(fn, is_async=False)

        @functools.wraps(fn)
        def call(*args: P.args, **kwargs: P.kwargs) -> R | None:
            task = celery.current_task  # false if Task.run is called directly
            label = f"{task.name}[{task.request.id}]" if task else function_name(fn)
            lock_name = format_lock_name(name, fn, args, kwargs)
            defaults: AcquireOptions = {"wait": 0, "background": True, "metadata": label}
            started = False
            try:
                with client.lock(lock_name, **(defaults | options)) as handle:
                    started = True
                    previous = _handle.set(handle)
                    try:
                        result = fn(*args, **kwargs)
                    finally:
                        _handle.reset(previous)
                    reject_lazy_result(fn, result)
                    return result
            except BusyError as busy:
                if started:
                    raise  # The error concerns another lock.
                if on_busy == "skip" and not (task and task.request.retries):
                    _logger.info("skipped %s: %s", label, busy)
                    return None
                if not task:
                    raise
                raise task.retry(exc=busy) from busy

        # Celery checks arguments when a task is sent, and does not follow __wrapped__.
        vars(call)["__signature__"] = inspect.signature(fn)
        return call

    return decorate


def current_handle() -> Handle:
    """Return the handle of the running singleton task, which has its fencing token.

    Raises `RuntimeError` outside such a task.
    """
    try:
        return _handle.get()
    except LookupError:
        raise RuntimeError("current_handle() was called outside a singleton task") from None


__all__ = ["current_handle", "singleton"]
