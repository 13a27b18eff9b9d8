"""`locked` keeps the work under its lock, and under the right name (HF-11.36)."""

import asyncio
import contextlib
import functools
import io
import sqlite3
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import Future
from unittest import mock

import pytest
from starlette.responses import Response, StreamingResponse
from werkzeug import wrappers

from conftest import connect, connect_async, fails_with
from holdfast import Client, Reason, escape_segment
from holdfast._api.decorators import format_lock_name


async def coroutine() -> None: ...


def items() -> Iterator[int]:
    yield 1


async def async_items() -> AsyncIterator[int]:
    yield 1


class Producer:
    def __call__(self) -> Iterator[int]:
        yield 1


class Pages:
    def __iter__(self) -> Pages:
        return self

    def __next__(self) -> int:
        return 1


def refused() -> pytest.RaisesExc[TypeError]:
    return pytest.raises(TypeError, match="would run after the release")


def test_lazy_functions_are_refused_when_decorated(client: Client, url: str) -> None:
    lazy = [items, async_items, functools.partial(items), Producer(), staticmethod(items)]
    for fn in (*lazy, coroutine, functools.partial(coroutine)):
        with refused():
            client.locked("a")(fn)
    for fn in lazy:
        with refused():
            connect_async(url).locked("a")(fn)
    assert connect_async(url).locked("a")(coroutine) is not coroutine


LAZY_RESULTS: list[Callable[[], object]] = [
    lambda: items(),
    lambda: async_items(),
    lambda: coroutine(),
    lambda: (n for n in range(3)),
    lambda: map(str, range(3)),
    lambda: contextlib.contextmanager(items)(),
    contextlib.asynccontextmanager(async_items),
    functools.partial(Pages),
    Future,
    lambda: [None, Future()],
    lambda: {Future(): 1},
    lambda: {"rows": items()},
    lambda: (items(), 200),
    lambda: StreamingResponse(str(n) for n in items()),
    lambda: wrappers.Response(str(n) for n in items()),
]


def test_lazy_results_are_refused(client: Client, name: str) -> None:
    with contextlib.closing(sqlite3.connect(":memory:")) as db:
        for fn in (*LAZY_RESULTS, lambda: db.execute("SELECT 1")):
            with refused():
                client.locked(name)(fn)()
    assert client.get_lock(name).holders == ()


async def test_lazy_results_of_coroutines_are_refused(url: str, name: str) -> None:
    async def call(fn: Callable[[], object]) -> object:
        return fn()

    async with connect_async(url) as client:
        for fn in (*LAZY_RESULTS, asyncio.get_running_loop().create_future):
            with refused():
                await client.locked(name)(call)(fn)
        assert (await client.get_lock(name)).holders == ()


def test_finished_results_are_returned(client: Client, name: str) -> None:
    done: Future[int] = Future()
    done.set_result(1)
    with contextlib.closing(sqlite3.connect(":memory:")) as db:
        cursor = db.execute("CREATE TABLE t (a)")
        values = [done, iter([1]), range(3), io.BytesIO(), cursor, db, mock.MagicMock()]
        values += [Response(), wrappers.Response("text")]
        for result in (*values, values, dict(enumerate(values))):
            assert client.locked(name)(lambda value: value)(result) is result
    assert client.locked(name)(functools.wraps(items)(lambda: list(items())))() == [1]


@pytest.mark.parametrize("asynchronous", [False, True])
async def test_recursion_needs_the_reentrant_option(url: str, name: str, asynchronous: bool) -> None:
    """HF-11.5."""

    async def recurse(**options: bool) -> int:
        async def descend(depth: int) -> int:
            return depth and await locked(depth - 1) + 1

        fn = descend if asynchronous else lambda depth: depth and locked(depth - 1) + 1
        locked = client.locked(name, **options)(fn)
        return await locked(2) if asynchronous else locked(2)

    client = (connect_async if asynchronous else connect)(url)
    with fails_with(Reason.SELF_DEADLOCK):
        await recurse()
    assert await recurse(reentrant=True) == 2
    await client.close() if asynchronous else client.close()


def test_name_is_formatted_from_arguments() -> None:
    def f(a: int, b: str = "y", *, c: int = 3) -> None: ...

    assert format_lock_name("x/{a}/{b}/{c}", f, (1,), {"c": 5}) == "x/1/y/5"
    assert format_lock_name("plain", f, (1,), {}) == "plain"
    assert format_lock_name(lambda a: f"n/{a}", f, (1,), {}) == "n/1"


def test_default_text_in_a_name_is_refused(client: Client, name: str) -> None:
    ship = client.locked(name + "/{order}")(lambda order: order)
    for value in (Pages(), [Pages()], items, items(), Pages().__next__, escape_segment(str(Pages()))):
        with fails_with(Reason.INVALID_ARGUMENT, "default text"):
            ship(value)
        with fails_with(Reason.INVALID_ARGUMENT, "default text"):
            client.acquire_detached(f"{name}/{value}")
    for value in ("ann@1b6d3586.example", "0xdeadbeef", "Ann <a@0x1.example>", "block at 0x7f"):
        assert ship(value) == value
