"""Keeps the addresses of a host name up to date in the background (HF-11.39)."""

import asyncio
import contextlib
import ipaddress
import math
import random
import socket
from collections.abc import Callable

from .._runtime.engine import AsyncWait, Latch
from .._runtime.threads import start_thread, unpatched

MIN_LOOKUP_INTERVAL = 1.0  # seconds


def is_address(host: str) -> bool:
    """Report whether a host is an IP address, and so needs no lookup."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


class Resolver:
    """Resolves one name, and passes each successful answer to `on_addresses`.

    Only the first answer is ever waited for, so a resolver that fails or hangs later delays no call.
    Only the engine thread uses it.
    """

    def __init__(
        self, host: str, port: int, interval: float, on_addresses: Callable[[list[str]], None]
    ) -> None:
        """`interval` is the time in seconds between lookups while nothing fails, or infinity."""
        self._host, self._port, self._on_addresses = host, port, on_addresses
        self._interval = max(interval, MIN_LOOKUP_INTERVAL)
        self._resolved = False
        self._error: Exception | None = None  # of the latest lookup
        self._lookup: Latch | None = None  # present while one is in flight
        self._started_at = -math.inf  # of the latest lookup, in the loop's time
        self._timer: asyncio.TimerHandle | None = None
        self._closed = False

    async def ready(self) -> None:
        """Wait for the first addresses, or raise the error of the latest lookup."""
        if self._resolved:
            return
        self.refresh()
        if self._lookup is not None:
            await AsyncWait().wait(self._lookup)
        if not self._resolved:
            raise ConnectionError(f"cannot resolve {self._host}: {self._error}")

    def refresh(self) -> None:
        """Start a lookup, now or as soon as `MIN_LOOKUP_INTERVAL` allows."""
        self._schedule(MIN_LOOKUP_INTERVAL)

    def close(self) -> None:
        self._closed = True
        if self._timer is not None:
            self._timer.cancel()

    def _schedule(self, interval: float) -> None:
        if self._closed or self._lookup is not None or interval == math.inf:
            return
        loop, due = asyncio.get_running_loop(), self._started_at + interval
        if self._timer is not None:
            self._timer.cancel()
        if due <= loop.time():
            self._start()
        else:
            self._timer = loop.call_at(due, self._start)

    def _start(self) -> None:
        loop = asyncio.get_running_loop()
        done = self._lookup = Latch()
        self._started_at = loop.time()

        def look_up() -> None:
            result = _look_up(self._host, self._port)
            with contextlib.suppress(RuntimeError):  # the engine has stopped
                loop.call_soon_threadsafe(self._finish, done, result)

        # asyncio's executor rejects work after the main thread has returned, although other threads
        # may still be using the client.
        try:
            start_thread(f"resolve {self._host}", look_up)
        except RuntimeError as e:  # Python starts no threads during interpreter exit
            if self._resolved:
                loop.call_soon(self._finish, done, e)
            else:
                look_up()

    def _finish(self, done: Latch, result: list[str] | Exception) -> None:
        self._lookup = None
        if isinstance(result, Exception):
            self._error = result
        elif not self._closed:
            self._resolved = True
            self._on_addresses(result)
        done.set()
        self._schedule(self._interval)


def _look_up(host: str, port: int) -> list[str] | Exception:
    try:
        found = unpatched("socket", "getaddrinfo")(host, port, type=socket.SOCK_STREAM)
    except Exception as e:
        return e
    addresses = list(dict.fromkeys(str(address[0]) for *_, address in found))
    return _shuffled(addresses) if addresses else OSError("the name has no address")


def _shuffled(addresses: list[str]) -> list[str]:
    """Shuffle addresses, so that clients spread over the nodes.

    The system's preferred family stays in front, except on loopback, where a node listens on IPv4
    by default.
    """
    ipv6_first = ":" in addresses[0] and addresses[0] != "::1"
    # SystemRandom is unaffected by an application that calls random.seed().
    shuffled = random.SystemRandom().sample(addresses, len(addresses))
    return sorted(shuffled, key=lambda address: (":" in address) != ipv6_first)
