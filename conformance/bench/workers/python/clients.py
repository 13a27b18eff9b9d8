"""The blocking interfaces."""

import http.client
import json
import queue
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from typing import Any

import redis
from kazoo.client import KazooClient
from sample import PERMITS, Sample

import holdfast


class Client:
    """One instance of an interface. It overrides the methods that its operations need."""

    def lock(self, s: Sample, name: str) -> AbstractContextManager[object]:
        """Return the kind of lock that the sample's operation needs."""
        raise NotImplementedError

    def keep(self, s: Sample, name: str) -> None:
        """Acquire such a lock until the client is closed."""
        raise NotImplementedError

    def watch(self, name: str) -> AbstractContextManager[Callable[[], object]]:
        """Start a watch. Each call of the function waits for one grant."""
        raise NotImplementedError

    def count(self, prefix: str) -> int:
        """List the locks below a prefix."""
        raise NotImplementedError

    def close(self) -> None:
        raise NotImplementedError


class Sdk(Client):
    def __init__(self, endpoints: list[str]) -> None:
        self._client = holdfast.Client(endpoints)
        self._kept: list[holdfast.Handle] = []

    def _lock(self, s: Sample, name: str) -> holdfast.Lock | holdfast.Semaphore:
        match s.operation:
            case "reentry":
                return self._client.rlock(name)
            case "shared":
                return self._client.lock(name).shared()
            case "multi":
                return self._client.lock_all(*s.children)
            case "semaphore":
                return self._client.semaphore(name, PERMITS)
        return self._client.lock(name)

    def lock(self, s: Sample, name: str) -> AbstractContextManager[object]:
        if s.operation == "election":
            return self._client.election(name).campaign("candidate")
        return self._lock(s, name)

    def keep(self, s: Sample, name: str) -> None:
        self._kept.append(self._lock(s, name).acquire())

    @contextmanager
    def watch(self, name: str) -> Iterator[Callable[[], object]]:
        with closing(self._client.watch(name)) as events:
            next(events)
            yield (event for event in events if event.kind == "GRANTED").__next__

    def count(self, prefix: str) -> int:
        return sum(lock.name != prefix for lock in self._client.list_locks(prefix))

    def close(self) -> None:
        self._client.close(release=True)


class CachedSdk(Sdk):
    def lock(self, s: Sample, name: str) -> AbstractContextManager[object]:
        return self._client.lock(name, cached=True)


class Http(Client):
    def __init__(self, endpoints: list[str]) -> None:
        self._address = endpoints[0].removeprefix("http://")
        self._thread = threading.local()

    def _call(self, method: str, request: dict[str, str]) -> Any:
        if not hasattr(self._thread, "connection"):
            self._thread.connection = http.client.HTTPConnection(self._address)
        body, headers = json.dumps(request).encode(), {"content-type": "application/json"}
        self._thread.connection.request("POST", f"/holdfast.v1.LockService/{method}", body, headers)
        response = self._thread.connection.getresponse()
        result = json.loads(response.read())
        if response.status != 200:
            raise RuntimeError(f"{method}: {result}")
        return result

    @contextmanager
    def lock(self, s: Sample, name: str) -> Iterator[None]:
        result = self._call("Acquire", {"name": name})
        if result["outcome"] != "OUTCOME_GRANTED":
            raise RuntimeError(f"{name}: {result}")
        yield
        self._call("Release", {"grantId": result["grant"]["id"], "sessionId": result["sessionId"]})

    def close(self) -> None:
        self._thread = threading.local()


class RedisPy(Client):
    def __init__(self, endpoints: list[str]) -> None:
        self._client = redis.Redis.from_url(f"redis://{endpoints[0]}", max_connections=1024)

    def lock(self, s: Sample, name: str) -> AbstractContextManager[object]:
        # The many waiters of a hot key would slow its holder down by polling more often.
        sleep = 0.01 if s.operation == "hot" else 0.001
        lock: AbstractContextManager[object] = self._client.lock(name, timeout=30, sleep=sleep)
        return lock

    def close(self) -> None:
        self._client.close()


class Kazoo(Client):
    def __init__(self, endpoints: list[str]) -> None:
        self._client: Any = KazooClient(endpoints[0], timeout=30)
        self._client.start()
        self._locks: dict[str, Any] = {}

    def _new_lock(self, s: Sample, name: str) -> Any:
        match s.operation:
            case "shared":
                return self._client.ReadLock(f"/{name}")
            case "semaphore":
                return self._client.Semaphore(f"/{name}", max_leases=PERMITS)
            case "election":
                return self._client.Election(f"/{name}", "candidate").lock  # which its run() holds
        return self._client.Lock(f"/{name}")

    def lock(self, s: Sample, name: str) -> AbstractContextManager[object]:
        # A new object would spend a round trip on checking that its path exists.
        if name not in self._locks:
            self._locks[name] = self._new_lock(s, name)
        lock: AbstractContextManager[object] = self._locks[name]
        return lock

    def keep(self, s: Sample, name: str) -> None:
        if not self._new_lock(s, name).acquire():
            raise RuntimeError(f"{name} was not granted")

    @contextmanager
    def watch(self, name: str) -> Iterator[Callable[[], object]]:
        grants: queue.SimpleQueue[str] = queue.SimpleQueue()
        seen: set[str] = set()

        def changed(children: list[str]) -> None:
            for child in set(children) - seen:
                seen.add(child)
                grants.put(child)

        self._client.ensure_path(f"/{name}")
        self._client.ChildrenWatch(f"/{name}", changed)
        yield grants.get

    def count(self, prefix: str) -> int:
        return len(self._client.get_children(f"/{prefix}"))

    def close(self) -> None:
        self._client.stop()
        self._client.close()


FLAVORS: dict[str, Callable[[list[str]], Client]] = {
    "blocking": Sdk,
    "cached": CachedSdk,
    "HTTP": Http,
    "redis-py": RedisPy,
    "kazoo": Kazoo,
}
