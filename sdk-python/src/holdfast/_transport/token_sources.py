"""Caches for tokens and other credentials that come from files or a callback (HF-11.14)."""

import asyncio
import contextlib
import inspect
import math
import os
import re
from collections.abc import Awaitable, Callable
from datetime import datetime
from pathlib import Path

from .._errors import Reason, error
from .._runtime import clock
from .._runtime.engine import AsyncWait, Latch, with_timeout
from .._runtime.threads import start_thread

# All in seconds.
FILE_CHECK_INTERVAL = 1.0
CALLBACK_TIMEOUT = 10.0
MIN_CALLBACK_INTERVAL = 0.25
DEFAULT_REFRESH_AFTER = 60.0  # for a token without an expiry
FAILURE_REFRESH_AFTER = 1.0
MIN_TOKEN_LIFETIME = 1.0  # the local clock may be ahead of the issuer's

type FilePath = str | os.PathLike[str]
type TokenResult = str | tuple[str, datetime | float | None]
type TokenCallback = Callable[[], TokenResult | Awaitable[TokenResult]]


def parse_token(text: object) -> str:
    """Trim surrounding white space. Raises `ValueError` if the rest cannot be sent in a header."""
    token = text.strip(" \t\r\n") if isinstance(text, str) else ""
    if not re.fullmatch(r"[!-~]{1,16384}", token):
        raise ValueError(
            "a token must be 1 to 16384 printable ASCII characters,"
            ' without spaces or a "Bearer" prefix'
        )
    return token


class WatchedFiles[T]:
    """The last valid value parsed from files.

    It compares contents, because modification times are unreliable when symbolic links are swapped.
    """

    def __init__(self, paths: list[FilePath], parse: Callable[[list[bytes]], T]) -> None:
        self._paths, self._parse = paths, parse
        self._contents = self._read()
        self.value = parse(self._contents)

    def _read(self) -> list[bytes]:
        self._checked_at = clock.monotonic()
        return [Path(path).read_bytes() for path in self._paths]

    def is_due(self) -> bool:
        return clock.monotonic() - self._checked_at >= FILE_CHECK_INTERVAL

    def get(self, force: bool = False) -> T:
        if force or self.is_due():
            with contextlib.suppress(OSError, ValueError):  # A rotation may be in progress.
                if (contents := self._read()) != self._contents:
                    self.value, self._contents = self._parse(contents), contents
        return self.value


class CallbackToken:
    """Caches the result of a callback, which never runs on the engine thread."""

    def __init__(self, callback: TokenCallback) -> None:
        self.token = ""
        self.loop: asyncio.AbstractEventLoop | None = None  # the application's, for async callbacks
        self._callback = callback
        self._expiry = self._refresh_at = 0.0  # wall clock, which also advances during suspend
        self._started_at = -math.inf
        self._pending: asyncio.Task[BaseException | None] | None = None

    def after_fork(self) -> None:
        """Forget the parent's call and event loop. The token stays valid."""
        self._pending = self.loop = None

    def is_due(self) -> bool:
        return clock.wall() >= min(self._refresh_at, self._expiry)

    async def ensure(self, timeout: float, rejected: str) -> None:
        """Start a refresh if one is due. Wait for it only if the token is expired or `rejected`."""
        now = clock.wall()
        usable = self.token != rejected and now < self._expiry
        if usable and now < self._refresh_at:
            return
        if self._pending is None or self._pending.done():
            self._pending = asyncio.create_task(self._refresh())
        if usable:
            return
        done, _ = await asyncio.wait({self._pending}, timeout=timeout)
        if not done:
            raise error(Reason.UNAUTHENTICATED, "the token callback has not returned")
        if (cause := done.pop().result()) is not None:
            raise error(Reason.UNAUTHENTICATED, "the token callback failed", cause=cause)

    async def _refresh(self) -> BaseException | None:
        await asyncio.sleep(max(0.0, self._started_at + MIN_CALLBACK_INTERVAL - clock.monotonic()))
        self._started_at = clock.monotonic()
        results: list[TokenResult | Exception] = []
        done = Latch()
        try:
            start_thread("holdfast token", lambda: self._call(results, done))
            if not await AsyncWait().wait(done, timeout=CALLBACK_TIMEOUT):
                raise TimeoutError(f"no result within {CALLBACK_TIMEOUT} s")
            if isinstance(result := results[0], Exception):
                raise result
            self._store(result)
        except Exception as e:
            self._refresh_at = clock.wall() + FAILURE_REFRESH_AFTER
            return e
        return None

    def _call(self, results: list[TokenResult | Exception], done: Latch) -> None:
        try:
            value = self._callback()
            results.append(self._resolve(value) if inspect.isawaitable(value) else value)
        except Exception as e:
            results.append(e)
        done.set()

    def _resolve(self, pending: Awaitable[TokenResult]) -> TokenResult:
        async def wait() -> TokenResult:
            return await pending

        call = with_timeout(wait(), CALLBACK_TIMEOUT)
        if self.loop is None or not self.loop.is_running():
            return asyncio.run(call)
        return asyncio.run_coroutine_threadsafe(call, self.loop).result(CALLBACK_TIMEOUT)

    def _store(self, result: TokenResult) -> None:
        text, expiry = result if isinstance(result, tuple) else (result, None)
        token, now = parse_token(text), clock.wall()
        if expiry is None:
            self._expiry, self._refresh_at = math.inf, now + DEFAULT_REFRESH_AFTER
        else:
            seconds = expiry.timestamp() if isinstance(expiry, datetime) else expiry
            lifetime = max(MIN_TOKEN_LIFETIME, seconds - now)
            self._expiry, self._refresh_at = now + lifetime, now + lifetime / 2
        self.token = token
