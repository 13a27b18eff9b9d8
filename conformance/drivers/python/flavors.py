"""Lets one coroutine use either the blocking or the asyncio API."""

import inspect
from typing import Any


def is_async(obj: Any) -> bool:
    return type(obj).__name__.startswith("Async")


async def resolve(value: Any) -> Any:
    """Return the result of a blocking or asyncio call."""
    return await value if inspect.isawaitable(value) else value


def run_blocking(coroutine: Any) -> Any:
    """Run a coroutine that never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as done:
        return done.value
    raise RuntimeError("a blocking command suspended")
