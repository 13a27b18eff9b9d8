"""Validation and conversion of arguments and options."""

import math
import ssl
import threading
from collections.abc import Callable
from datetime import timedelta

import pytest

import holdfast
from conftest import connect, connect_async, eventually, fails_with, in_thread
from holdfast import Client, Mode, Reason

LONE_SURROGATE = "\udcff"  # os.fsdecode can produce this, and UTF-8 cannot encode it.


def test_unencodable_arguments_are_rejected(client: Client, url: str, name: str) -> None:
    """Such a request must not be retried forever, blocking the rest of its batch."""
    handle = client.lock(name).shared().acquire()
    invalid_calls: list[Callable[[], object]] = [
        client.lock(LONE_SURROGATE).acquire,
        lambda: client.lock("a").acquire(metadata=LONE_SURROGATE),
        lambda: client.lock("a").acquire(metadata=5),
        lambda: client.lock("a").acquire(priority=10**12),
        lambda: client.lock("a").acquire(priority=1.5),
        lambda: client.lock("a").acquire(lease=1e300),
        lambda: handle.upgrade(priority=10**12),
        lambda: handle.convert(LONE_SURROGATE, Mode.EXCLUSIVE),
        lambda: client.get_lock(LONE_SURROGATE),
        lambda: next(client.watch(LONE_SURROGATE)),
        lambda: list(client.list_locks(page_size=-1)),
        lambda: client.explain_request(-1, 1),
        lambda: client.admin.revoke_session(2**64),
        lambda: client.acquire_detached(LONE_SURROGATE),
    ]
    for call in invalid_calls:
        with pytest.raises(holdfast.InvalidArgumentError):
            call()
    handle.upgrade()  # The session still works.
    handle.release()
    with connect(url, metadata=LONE_SURROGATE) as c, pytest.raises(holdfast.InvalidArgumentError):
        c.session_id()
    assert all(
        endpoint.breaker.state() == "closed" for endpoint in client._core._router.seed.endpoints
    )


@pytest.mark.parametrize("seconds", [math.nan, -math.inf])
def test_non_finite_wait_is_rejected(client: Client, seconds: float) -> None:
    with pytest.raises(holdfast.InvalidArgumentError, match="must be finite"):
        client.lock("a").acquire(wait=seconds)


def test_infinite_lease_is_rejected(client: Client) -> None:
    with pytest.raises(holdfast.InvalidArgumentError, match="must be finite"):
        client.lock("a").acquire(lease=math.inf)


def test_wait_above_server_limit_is_rejected(client: Client) -> None:
    """The wait must not be silently truncated to 24 hours."""
    with pytest.raises(holdfast.InvalidArgumentError, match="wait"):
        client.lock("a").acquire(wait=48 * 3600.0)


def test_infinite_wait(client: Client, other: Client, name: str) -> None:
    with client.lock(name):
        results: list[int] = []

        def wait() -> None:
            with other.lock(name, wait=math.inf) as handle:
                results.append(handle.token)

        thread = threading.Thread(target=wait)
        thread.start()
        eventually(lambda: client.get_lock(name).waiters_total == 1)
    thread.join(120)
    assert results


async def test_infinite_wait_with_asyncio(url: str, client: Client, name: str) -> None:
    async with connect_async(url) as c, c.lock(name, wait=math.inf) as handle:
        assert handle.held


def test_invalid_mode_is_rejected(client: Client, name: str) -> None:
    with client.lock(name) as handle, fails_with(Reason.INVALID_MODE):
        handle.convert(name, "X")


def test_lock_all_merges_default_options(client: Client, other: Client, name: str) -> None:
    a, b = client.lock(f"{name}/a", wait=0.0), client.lock(f"{name}/b", metadata="m")
    with client.lock_all(a, b, f"{name}/c") as handle:
        holder = client.get_lock(f"{name}/c").holders[0]
        assert (holder.metadata, len(handle.claims)) == ("m", 3)
        with fails_with(Reason.HELD):
            other.lock_all(other.lock(f"{name}/a", wait=0.0), f"{name}/d").acquire()
        with fails_with(Reason.WAIT_LIMIT_REACHED):
            other.lock_all(other.lock(f"{name}/a", wait=0.0), wait=0.01).acquire()


@pytest.mark.parametrize("plaintext", ["locks:7480", "http://locks:7480"])
def test_tls_with_a_plaintext_endpoint_is_rejected(plaintext: str) -> None:
    """HF-11.11"""
    with pytest.raises(holdfast.InvalidArgumentError, match="plaintext") as rejected:
        Client("https://locks:7480", plaintext, tls=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    assert rejected.value.field == "endpoints"


def test_list_of_endpoints(url: str, name: str) -> None:
    with connect(["http://127.0.0.1:1", url]) as client:
        client.lock(name).try_acquire().release()
    for invalid in ([], [[url]], None):
        with pytest.raises(holdfast.InvalidArgumentError, match="endpoints"):
            Client(invalid)


def test_durations_accept_timedelta(url: str, name: str) -> None:
    ms, minute = timedelta(milliseconds=1), timedelta(minutes=1)
    with connect(url, ttl=5 * minute, call_timeout=minute, safety_margin=ms) as client:
        lock = client.lock(name, lease=2 * minute).shared()
        with lock.acquire(wait=minute, max_hold=3 * minute, lock_delay=ms) as handle:
            assert 60 < handle.remaining <= 120
            handle.upgrade(wait=minute)
            assert not handle.lost.wait(ms)
        assert 30 < client.acquire_detached(name, ttl=minute, wait=minute).expires_in <= 60
        with pytest.raises(holdfast.InvalidArgumentError, match="wait"):
            client.lock(name, wait="5s")


def test_oversized_acquire_is_not_sent(url: str, name: str) -> None:
    """A proxy's rejection could look like a transient failure and be retried forever."""
    with connect(url) as c, pytest.raises(holdfast.InvalidArgumentError, match="be sent"):
        c.lock(name).acquire(metadata="x" * 2**20)


def test_malformed_arguments_are_rejected(client: Client) -> None:
    with fails_with(Reason.INVALID_NAME) as bad:
        client.lock("a//b").acquire()
    assert "operations" not in str(bad.value)
    with pytest.raises(holdfast.InvalidArgumentError):
        client.lock("a").acquire(lease=0)
    with pytest.raises(holdfast.InvalidArgumentError):
        client.lock("a").acquire(priority=10**12)
    with pytest.raises(holdfast.InvalidArgumentError):
        client.lock_all().acquire()
    with pytest.raises(holdfast.InvalidArgumentError):
        Client()
    with pytest.raises(holdfast.InvalidArgumentError):
        Client("ftp://x")
    with pytest.raises(holdfast.InvalidArgumentError):
        Client("http://x", safety_margin=20)
    with fails_with(Reason.INVALID_MODE):
        client.lock("a").mode("X")
    # A malformed operation does not fail the rest of its batch (HF-11.6).
    results = [
        in_thread(lambda i=i: client.lock("ok" if i else "a//b").acquire(wait=120)) for i in range(2)
    ]
    with fails_with(Reason.INVALID_NAME):
        results[0]()
    results[1]().release()


def test_options_belong_to_their_operation(client: Client, name: str) -> None:
    with client.lock(name) as handle:
        for call, option in [
            (lambda **o: client.lock(name, **o), "reentrant"),
            (lambda **o: client.lock(name, **o), "cancel_on_loss"),
            (handle.upgrade, "lease"),
            (handle.renew, "wait"),
            (lambda **o: client.acquire_detached(name, **o), "background"),
            (client.election(name).campaign, "parent"),
        ]:
            with pytest.raises(TypeError, match=option):
                call(**{option: 1})
    assert not hasattr(client.semaphore(name, 2), "shared")
