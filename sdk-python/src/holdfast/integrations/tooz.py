"""A tooz driver for locks, without groups or elections. Requires the `tooz` extra.

    holdfast[+https]://HOST[:PORT][/PREFIX][?OPTION=VALUE&...]

The port defaults to 7480, and the prefix of lock names to `tooz`. The options are `fallback`
(another `HOST[:PORT]`, repeatable), `ca`, `cert` and `key` as in `TLSFiles`, and `namespace`, `ttl`,
`call_timeout` and `auth_token_file` as in `ClientOptions`. `timeout` is tooz's name for `ttl`.
"""

import logging
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any
from urllib.parse import SplitResult, unquote, urlsplit

import tooz
from tooz import coordination, locking, utils

from .._api.client import Client
from .._api.lock import Handle
from .._errors import BusyError, HoldfastError, Reason, UnavailableError
from .._names import escape_segment
from .._transport.credentials import TLSFiles
from .._types import Mode

_logger = logging.getLogger(__name__)


@contextmanager
def _translate_errors() -> Iterator[None]:
    try:
        yield
    except UnavailableError as e:
        raise coordination.ToozConnectionError(str(e), cause=e) from e
    except HoldfastError as e:
        raise tooz.ToozError(str(e), cause=e) from e


@contextmanager
def _suppress_not_holder() -> Iterator[None]:
    try:
        yield
    except HoldfastError as e:
        if e.reason is not Reason.NOT_HOLDER:
            raise


def _escape(name: bytes | str) -> str:
    """Return one segment, because names in tooz are arbitrary bytes and have no hierarchy."""
    text = name.decode(errors="surrogateescape") if isinstance(name, bytes) else name
    return escape_segment(text)


class HoldfastLock(locking.Lock):
    """A fair, thread-safe tooz lock. It is not reentrant in exclusive mode."""

    def __init__(self, driver: HoldfastDriver, name: bytes) -> None:
        super().__init__(name)
        self._driver, self._path = driver, f"{driver._prefix}/{_escape(name)}"
        self._mutex = threading.RLock()
        # Unreleased handles, oldest first, with the thread that acquired each; guarded by _mutex.
        # Lost ones stay, so that their thread does not release its successor's handle instead.
        self._handles: dict[Handle, int] = {}

    def _own_handle(self) -> Handle | None:
        with self._mutex:
            own = [h for h, thread in self._handles.items() if thread == threading.get_ident()]
        return own[-1] if own else None

    @property
    def handle(self) -> Handle | None:
        """The caller's latest unreleased handle, or else the oldest. It has the fencing token."""
        with self._mutex:
            return self._own_handle() or next(iter(self._handles), None)

    def acquire(
        self, blocking: bool | float = True, shared: bool = False, timeout: float | None = None
    ) -> bool:
        """Acquire the lock, or return False. A number as `blocking` is a timeout in seconds."""
        blocking, timeout = utils.convert_blocking(blocking, timeout)
        own = self._own_handle()
        with _translate_errors(), suppress(BusyError):
            lock = self._driver.client.lock(self._path, wait=timeout if blocking else 0)
            if shared and own and own.held and own.claims[0].mode is Mode.SHARED:
                # A new owner would queue behind any writer that is waiting for this thread.
                handle = lock.shared().acquire(owner=own.owner)
            else:
                handle = (lock.shared() if shared else lock).acquire(background=True)
            with self._mutex:
                self._handles[handle] = threading.get_ident()
            return True
        return False

    def release(self) -> bool:
        """Release `handle`. Returns False if there is none, or if it was lost."""
        with self._mutex:
            handle = self.handle
            if handle is None:
                return False
            del self._handles[handle]
        held = handle.held
        with _translate_errors(), _suppress_not_holder():
            handle.release()
            return held
        return False

    def is_still_owner(self) -> bool:
        """Report whether `handle` is still held, without calling the server (HF-11.2)."""
        handle = self.handle
        return handle is not None and handle.held

    def break_(self) -> bool:
        """Revoke all holders, and report whether there were any. Requires permission to revoke."""
        client, broken = self._driver.client, False
        with _translate_errors():
            for holder in client.get_lock(self._path).holders:
                with _suppress_not_holder():
                    ref = f"{holder.grant.id}-{holder.session_id}"
                    client.admin.revoke_grant(ref, "broken through tooz")
                    broken = True
        return broken


class HoldfastDriver(coordination.CoordinationDriver):
    """A coordinator with one session, which it renews without calls to `heartbeat`."""

    CHARACTERISTICS = (
        coordination.Characteristics.DISTRIBUTED_ACROSS_THREADS,
        coordination.Characteristics.DISTRIBUTED_ACROSS_PROCESSES,
        coordination.Characteristics.DISTRIBUTED_ACROSS_HOSTS,
        coordination.Characteristics.LINEARIZABLE,
        coordination.Characteristics.SEQUENTIAL,
        coordination.Characteristics.CAUSAL,
    )

    def __init__(self, member_id: bytes, parsed_url: SplitResult, options: dict[str, Any]) -> None:
        super().__init__(member_id, parsed_url, options)
        scheme = "https" if parsed_url.scheme.endswith("+https") else "http"
        urls = [f"{scheme}://{host}" for host in (parsed_url.netloc, *options.get("fallback", ()))]
        self._endpoints = [url if urlsplit(url).port else f"{url}:7480" for url in urls]
        self._prefix = unquote(parsed_url.path).strip("/") or "tooz"
        self._options = _client_options(utils.collapse(options))
        self._options["metadata"] = f"tooz member {_escape(member_id)}"
        self._client: Client | None = None

    @property
    def client(self) -> Client:
        """The underlying client. Raises `ToozError` unless the coordinator is started."""
        if self._client is None:
            raise tooz.ToozError("the coordinator is not started")
        return self._client

    def _start(self) -> None:
        with _translate_errors():
            client = Client(self._endpoints, **self._options)
            try:
                client.session_id()
            except BaseException:
                client.close()
                raise
        self._client = client

    def _stop(self) -> None:
        client, self._client = self.client, None
        try:
            client.close(release=True)  # tooz requires that `stop` releases the member's locks.
        except HoldfastError as e:  # An exception would leave the coordinator marked as started.
            _logger.warning("failed to close the session, which will expire instead: %s", e)

    def get_lock(self, name: bytes) -> HoldfastLock:
        """Return a lock without acquiring it."""
        return HoldfastLock(self, name)

    def _unsupported(self, group_id: bytes, callback: object) -> None:
        raise tooz.NotImplemented("the Holdfast driver does not support groups")

    # The base class would accept these callbacks and never call them.
    watch_join_group = watch_leave_group = watch_elected_as_leader = _unsupported


def _client_options(options: dict[str, Any]) -> dict[str, Any]:
    result: dict[str, Any] = {}
    tls = {}
    for name, value in options.items():
        if name in ("ttl", "timeout", "call_timeout"):
            try:
                result["ttl" if name == "timeout" else name] = float(value)
            except TypeError, ValueError:
                raise tooz.ToozError(f"{name}: {value!r} is not a number of seconds") from None
        elif name in ("namespace", "auth_token_file"):
            result[name] = value
        elif name in ("ca", "cert", "key"):
            tls[name] = value
        elif name != "fallback":
            # Applications pass the options of every driver that they support.
            _logger.warning("ignoring unknown tooz option %r", name)
    if tls:
        result["tls"] = TLSFiles(**tls)
    return result


__all__ = ["HoldfastDriver", "HoldfastLock"]
