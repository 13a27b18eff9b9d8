"""The checks and lock names of the decorators that hold a lock during a call (HF-11.36)."""

import asyncio
import concurrent.futures
import functools
import inspect
import io
import operator
import sys
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from typing import Any

_REMEDY = "finish the work before returning, or take the lock with a `with` block inside it"
_CONTAINERS: tuple[Any, ...] = ([], (), "", "é", b"", range(0), {}, {}.values(), {}.items(), set())
_PLAIN_DATA = frozenset({type(None), bool, int, float, str, bytes, list, tuple, set, dict})
# Iterators that run none of the function's code. A mock only pretends to be one.
_EAGER_ITERATORS: Any = (io.IOBase, type(reversed([])), *(type(iter(c)) for c in _CONTAINERS))
# Work that may be unfinished, by module and class: only a loaded module can have instances.
_UNFINISHED: tuple[tuple[str, str, Callable[[Any], bool]], ...] = (
    ("multiprocessing.pool", "ApplyResult", lambda result: not result.ready()),
    ("multiprocessing.process", "BaseProcess", operator.methodcaller("is_alive")),
    ("gevent", "Greenlet", lambda result: not result.ready()),
    ("starlette.responses", "StreamingResponse", lambda _: True),
    ("django.http", "StreamingHttpResponse", lambda r: not getattr(r, "file_to_stream", None)),
    ("django.db.models", "QuerySet", lambda result: result._result_cache is None),
    ("werkzeug.wrappers", "Response", lambda result: inspect.isgenerator(result.response)),
)


def function_name(fn: Callable[..., Any]) -> str:
    """Return a name for messages. Partial functions and callable objects have none of their own."""
    while isinstance(fn, functools.partial):
        fn = fn.func
    return getattr(fn, "__qualname__", type(fn).__qualname__)


def reject_lazy_function(
    fn: Callable[..., Any], *, is_async: bool, async_api: str = "AsyncClient.locked"
) -> None:
    """Raise `TypeError` if calling `fn` does not run its body.

    A wrapper may consume the generator that it wraps, so only its result can tell.
    """
    target: Any = fn
    while isinstance(target, (functools.partial, staticmethod)):
        target = target.func if isinstance(target, functools.partial) else target.__func__
    for body in (target, inspect.getattr_static(type(target), "__call__", None)):
        if inspect.isgeneratorfunction(body) or inspect.isasyncgenfunction(body):
            kind, remedy = "a generator", "take the lock with a `with` block inside it"
        elif inspect.iscoroutinefunction(body) and not is_async:
            kind, remedy = "a coroutine function", f"use {async_api}"
        else:
            continue
        raise TypeError(f"{function_name(fn)} is {kind} and would run after the release; {remedy}")


def reject_lazy_result(fn: Callable[..., Any], result: object) -> None:
    """Raise `TypeError` if the result of `fn` is, or directly contains, unfinished work."""
    for value in _candidates(result):
        if _is_lazy(fn, value):
            if inspect.iscoroutine(value) or inspect.isgenerator(value):
                value.close()  # Its cleanup still runs under the lock.
            raise TypeError(
                f"the {type(value).__name__} that {function_name(fn)} returned would run after the "
                f"release; {_REMEDY}"
            )


def _candidates(result: Any) -> list[object]:
    """Return the result, or the members of a built-in collection, except for plain data."""
    if type(result) is dict:
        members = [*result, *result.values()]
    else:
        members = list(result) if type(result) in (list, tuple, set) else [result]
    return [member for member in members if type(member) not in _PLAIN_DATA]


def _is_lazy(fn: Callable[..., Any], result: Any) -> bool:
    kind = type(result)  # `isinstance` would evaluate a lazy proxy.
    if issubclass(kind, (asyncio.Future, concurrent.futures.Future)):
        return not result.done()
    if issubclass(kind, threading.Thread):
        return bool(result.is_alive())
    for module, name, is_unfinished in _UNFINISHED:
        if issubclass(kind, getattr(sys.modules.get(module), name, ())):
            return is_unfinished(result)
    if issubclass(kind, _EAGER_ITERATORS) or kind.__module__ == "unittest.mock":
        return False
    if issubclass(kind, Iterator) and hasattr(kind, "fetchone"):
        return result.description is not None  # A PEP 249 cursor that has rows to read.
    if issubclass(kind, (Iterator, AsyncIterator, Awaitable)):
        return True
    if issubclass(kind, (AbstractContextManager, AbstractAsyncContextManager)):
        if kind.__module__ == "contextlib" and hasattr(result, "gen"):
            return True  # from `contextmanager` or `asynccontextmanager`
        inner = inspect.unwrap(fn)
        return inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner)
    return False


def format_lock_name(
    name: str | Callable[..., str], fn: Callable[..., Any], args: Any, kwargs: Any
) -> str:
    """Return the lock name for one call of a decorated function."""
    if callable(name):
        return name(*args, **kwargs)
    if "{" not in name:
        return name
    bound = inspect.signature(fn).bind(*args, **kwargs)
    bound.apply_defaults()
    return name.format(**bound.arguments)
