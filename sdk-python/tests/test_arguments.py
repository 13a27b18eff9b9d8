"""Validation and conversion of arguments and options."""

from __future__ import annotations

import contextlib
import functools
import math
import pickle
import ssl
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from datetime import timedelta

import pytest

import holdfast
from conftest import eventually
from holdfast import AsyncClient, Client, Mode, fence

HALF = "\udcff"  # os.fsdecode can produce this, and UTF-8 cannot encode it.


@pytest.fixture
def client(url: str) -> Iterator[Client]:
    with Client(url) as c:
        yield c


@pytest.fixture
def other(url: str) -> Iterator[Client]:
    with Client(url) as c:
        yield c


def test_what_cannot_be_sent_is_refused_at_once(client: Client, url: str, name: str) -> None:
    """Such a request must not be retried forever, blocking the rest of its batch."""
    h = client.lock(name).shared().acquire()
    wrong: list[Callable[[], object]] = [
        client.lock(HALF).acquire,
        lambda: client.lock("a").acquire(metadata=HALF),
        lambda: client.lock("a").acquire(metadata=5),  # type: ignore[arg-type]
        lambda: client.lock("a").acquire(priority=10**12),
        lambda: client.lock("a").acquire(priority=1.5),  # type: ignore[arg-type]
        lambda: client.lock("a").acquire(lease=1e300),
        lambda: h.upgrade(priority=10**12),
        lambda: h.convert(HALF, Mode.EXCLUSIVE),
        lambda: client.get_lock(HALF),
        lambda: next(client.watch(HALF)),
        lambda: list(client.list_locks(page_size=-1)),
        lambda: client.explain_request(-1, 1),
        lambda: client.admin.revoke_session(2**64),
        lambda: client.acquire_detached(HALF),
    ]
    for call in wrong:
        with pytest.raises(holdfast.InvalidArgumentError):
            call()
    h.upgrade()  # The session still works.
    h.release()
    with Client(url, metadata=HALF) as c, pytest.raises(holdfast.InvalidArgumentError):
        c.session_id()
    assert all(n.breaker.state() == "closed" for n in client._core._transport._known.values())  # type: ignore[union-attr]


@pytest.mark.parametrize("seconds", [math.nan, -math.inf])
def test_no_time(client: Client, seconds: float) -> None:
    with pytest.raises(holdfast.InvalidArgumentError, match="no time"):
        client.lock("a").acquire(wait=seconds)


def test_infinite_lease_is_none(client: Client) -> None:
    with pytest.raises(holdfast.InvalidArgumentError, match="no time"):
        client.lock("a").acquire(lease=math.inf)


def test_wait_longer_than_the_service_allows(client: Client) -> None:
    """The wait must not be silently truncated to 24 hours."""
    with pytest.raises(holdfast.InvalidArgumentError, match="wait"):
        client.lock("a").acquire(wait=48 * 3600.0)


def test_infinite_wait(client: Client, other: Client, name: str) -> None:
    with client.lock(name).hold():
        box: list[int] = []

        def wait() -> None:
            with other.lock(name).hold(wait=math.inf) as h:
                box.append(h.token)

        thread = threading.Thread(target=wait)
        thread.start()
        eventually(lambda: client.get_lock(name).waiters_total == 1)
    thread.join(30)
    assert box


async def test_infinite_wait_in_a_loop(url: str, client: Client, name: str) -> None:
    async with AsyncClient(url) as c, c.lock(name).hold(wait=math.inf) as h:
        assert h.held


def test_not_a_mode(client: Client, name: str) -> None:
    with client.lock(name).hold() as h, pytest.raises(holdfast.InvalidModeError):
        h.convert(name, "X")  # type: ignore[arg-type]


def test_decorated_function_must_run_while_the_lock_is_held(client: Client, url: str) -> None:
    """The lock would be released before their bodies start."""

    async def later() -> None: ...

    def items() -> Iterator[int]:
        yield 1

    async def more_items() -> AsyncIterator[int]:
        yield 1

    for fn in (later, items, more_items):
        with pytest.raises(TypeError, match="runs when the lock is released"):
            client.locked("a")(fn)
    for fn in (items, more_items):
        with pytest.raises(TypeError, match="runs when the lock is released"):
            AsyncClient(url).locked("a")(fn)  # type: ignore[type-var, arg-type]
    assert AsyncClient(url).locked("a")(later) is not later


def test_locked_refuses_what_only_wraps_work_to_come(client: Client, name: str) -> None:

    async def later() -> None:
        pass

    def items() -> Iterator[int]:
        yield 1

    wrappers: list[Callable[[], object]] = [contextlib.contextmanager(items), lambda: later()]
    for fn in wrappers:
        with pytest.raises(TypeError, match="runs when the lock is released"):
            client.locked(name)(fn)()
    assert client.locked(name)(functools.wraps(items)(lambda: list(items())))() == [1]
    assert client.get_lock(name).holders == ()


def test_lock_all_keeps_what_its_locks_were_given(client: Client, other: Client, name: str) -> None:
    a, b = client.lock(f"{name}/a", wait=0.0), client.lock(f"{name}/b", metadata="m")
    with client.lock_all(a, b, f"{name}/c").hold() as h:
        holder = client.get_lock(f"{name}/c").holders[0]
        assert (holder.metadata, len(h.claims)) == ("m", 3)
        with pytest.raises(holdfast.HeldError):
            other.lock_all(other.lock(f"{name}/a", wait=0.0), f"{name}/d").acquire()
        with pytest.raises(holdfast.WaitLimitError):
            other.lock_all(other.lock(f"{name}/a", wait=0.0), wait=0.1).acquire()


def test_one_with_object_in_several_threads(client: Client, name: str) -> None:
    """Each thread must release its own handle."""
    guard = client.lock(name).shared().hold()
    inside, leave = threading.Barrier(3), [threading.Event(), threading.Event()]
    wrong: list[BaseException] = []

    def work(i: int) -> None:
        try:
            with guard as h:
                inside.wait(20)
                leave[i].wait(20)
                h.check()
        except BaseException as e:
            wrong.append(e)

    threads = [threading.Thread(target=work, args=(i,)) for i in range(2)]
    for t in threads:
        t.start()
    inside.wait(20)
    for i in range(2):
        leave[i].set()
        threads[i].join(30)
    assert wrong == []
    assert client.get_lock(name).holders_total == 0


def test_with_object_that_is_entered_again(client: Client, name: str) -> None:
    guard = client.lock(name).hold()
    with guard as outer:
        with guard as inner:
            assert inner.token == outer.token
        outer.check()
    with guard:
        pass


def test_run_releases_everything_though_a_release_fails(
    client: Client, other: Client, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> None:
        raise holdfast.NotHolderError("a release that is refused")

    def work() -> None:
        client.lock(f"{name}/a").acquire()
        client.lock(f"{name}/b").acquire()

    monkeypatch.setattr("holdfast._run.end_release", fail)
    with pytest.raises(holdfast.NotHolderError, match="refused"):
        client.run(work)
    eventually(lambda: other.get_lock(f"{name}/a").holders_total == 0)
    eventually(lambda: other.get_lock(f"{name}/b").holders_total == 0)


def test_run_within_a_run(client: Client, name: str) -> None:

    def inner() -> None:
        client.lock(f"{name}/inner").acquire()

    def outer() -> None:
        client.lock(f"{name}/outer").acquire()
        client.run(inner)
        assert client.get_lock(f"{name}/inner").holders_total == 0
        assert client.get_lock(f"{name}/outer").holders_total == 1

    client.run(outer)
    assert client.get_lock(f"{name}/outer").holders_total == 0


def test_errors_travel_between_processes() -> None:
    """multiprocessing.Pool breaks on an exception that cannot be unpickled."""
    lost = holdfast.LostError("a", 7, holdfast.LostReason.REVOKED, "why")
    refused = holdfast.InvalidNameError("name: empty", field="name", limit="1 to 512 bytes")
    refused.retry_after = 3.0
    for e in (lost, refused, fence.StaleError("r", 5, 7), fence.StaleError("r", 0)):
        again = pickle.loads(pickle.dumps(e))
        assert type(again) is type(e)
        assert str(again) == str(e)
        assert vars(again) == vars(e)
        assert again.args == e.args


def test_watch_and_observe_end_when_they_are_cancelled(
    client: Client, other: Client, name: str
) -> None:
    cancel = holdfast.Cancel()
    seen = [threading.Event(), threading.Event()]

    def events() -> None:
        for _ in client.watch(name, cancel=cancel):
            seen[0].set()

    def leaders() -> None:
        for _ in client.election(name).observe(cancel=cancel):
            seen[1].set()

    with other.election(name).campaign("me"):
        threads = [threading.Thread(target=f) for f in (events, leaders)]
        for t in threads:
            t.start()
        assert all(s.wait(20) for s in seen)
    cancel.cancel()
    for t in threads:
        t.join(30)
        assert not t.is_alive()


@pytest.mark.parametrize("plaintext", ["locks:7480", "http://locks:7480"])
def test_tls_with_a_plaintext_endpoint_is_rejected(plaintext: str) -> None:
    """HF-11.11"""
    with pytest.raises(holdfast.InvalidArgumentError, match="plaintext") as rejected:
        Client("https://locks:7480", plaintext, tls=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    assert rejected.value.field == "endpoints"


def test_list_of_endpoints(url: str, name: str) -> None:
    with Client(["http://127.0.0.1:1", url]) as c:
        assert c.lock(name).try_acquire()
    for invalid in ([], [[url]], None):
        with pytest.raises(holdfast.InvalidArgumentError, match="endpoints"):
            Client(invalid)


def test_durations_accept_timedelta(url: str, name: str) -> None:
    ms, minute = timedelta(milliseconds=1), timedelta(minutes=1)
    with Client(url, ttl=5 * minute, call_timeout=minute, safety_margin=ms) as c:
        lock = c.lock(name, lease=2 * minute).shared()
        with lock.hold(wait=minute, max_hold=3 * minute, lock_delay=ms) as h:
            assert 60 < h.remaining <= 120
            h.upgrade(wait=minute)
            assert not h.lost.wait(ms)
        assert 30 < c.acquire_detached(name, ttl=minute, wait=minute).expires_in <= 60
        with pytest.raises(holdfast.InvalidArgumentError, match="wait"):
            c.lock(name, wait="5s")
