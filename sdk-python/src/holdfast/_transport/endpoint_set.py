"""The endpoints of one cluster, with one for each address of a host name (HF-11.39).

A name starts as one endpoint without an address, whose calls wait for the first lookup. For example,
with the configured URLs `http://a` and `http://10.0.0.9`:

    a is not resolved yet     a                                  10.0.0.9
    a is 10.0.0.1 and .2      a (10.0.0.1), a (10.0.0.2)         10.0.0.9
    a is 10.0.0.3             a (10.0.0.3), retired a (10.0.0.1) 10.0.0.9

An address that leaves the name is *retired* if it still responds and none of the new ones has yet.
Calls move to the new addresses, but can return, so a wrong answer cannot cut off a working client.
"""

import contextlib
import logging
import math
from collections.abc import Callable, Iterator
from urllib.parse import urlsplit

from .breaker import Breaker
from .credentials import Credentials
from .endpoint import Endpoint
from .resolver import Resolver, is_address


class EndpointSet:
    """The configured endpoints in their rotation, and those of leader hints.

    Its methods must run on the engine thread.
    """

    def __init__(
        self,
        bases: list[str],
        credentials: Credentials,
        log: logging.Logger,
        lookup_interval: float,
        on_retired: Callable[[Endpoint], None],
    ) -> None:
        self._bases = list(dict.fromkeys(bases))
        self._credentials, self._log, self._on_retired = credentials, log, on_retired
        self.lookup_interval = lookup_interval  # seconds between the lookups of a configured name
        self._by_base: dict[str, list[Endpoint]] = {}
        # It is updated in place, because the prober and the failover monitor share it.
        self.configured = [endpoint for base in self._bases for endpoint in self.of(base)]
        self._next = self.configured[0]
        self._started = False

    def __iter__(self) -> Iterator[Endpoint]:
        return (endpoint for group in self._by_base.values() for endpoint in group)

    def of(self, base: str) -> list[Endpoint]:
        """Return the endpoints of a base URL, creating the first one on first use."""
        if base not in self._by_base:
            url = urlsplit(base)
            host, port = url.hostname or "", url.port or (443 if url.scheme == "https" else 80)
            if is_address(host):
                self._by_base[base] = [self._create(base, host, None)]
            else:
                interval = self.lookup_interval if base in self._bases else math.inf
                resolver = Resolver(host, port, interval, lambda found: self._update(base, found))
                self._by_base[base] = [self._create(base, "", resolver)]
        return self._by_base[base]

    async def resolve(self, base: str) -> list[Endpoint]:
        """Like `of`, but wait for the first lookup. If that fails, so will the endpoint's calls."""
        resolver = self.of(base)[0].resolver
        if resolver is not None:
            with contextlib.suppress(ConnectionError):
                await resolver.ready()
        return self.of(base)

    def for_hint(self, base: str, source: Endpoint, now: int) -> Endpoint:
        """Return the endpoint that a leader hint from `source` most likely means."""
        if base == source.base:
            return source
        for endpoint in self.configured:
            if endpoint.address_url == base:
                return endpoint
        return max(self.of(base), key=lambda e: (not e.retired, e.trusted(now), e.responding))

    def rotation(self) -> list[Endpoint]:
        """Return the configured endpoints, starting with the one that is next."""
        # A name that is needed only later must not depend on the resolver then.
        if not self._started:
            self._started = True
            for endpoint in list(self.configured):
                if not endpoint.address:
                    endpoint.refresh_addresses()
        first = self.configured.index(self._next)
        return self.configured[first:] + self.configured[:first]

    def prefer(self, endpoint: Endpoint) -> None:
        """Make a configured endpoint the next one."""
        if endpoint in self.configured:
            self._next = endpoint

    def skip(self, endpoint: Endpoint) -> None:
        """Advance the rotation if `endpoint` is next."""
        if self._next is endpoint:
            following = self.configured.index(endpoint) + 1
            self._next = self.configured[following % len(self.configured)]

    def _create(self, base: str, address: str, resolver: Resolver | None) -> Endpoint:
        def changed(before: str, now: str) -> None:
            self._log.info("circuit breaker of %s: now %s, was %s", endpoint, now, before)

        endpoint = Endpoint(base, Breaker(base, changed), self._credentials, address, resolver)
        endpoint.reachable = base in self._bases
        return endpoint

    def _update(self, base: str, found: list[str]) -> None:
        old = self._by_base[base]
        if not old[0].address:
            old[0].bind(found[0])
        known = {endpoint.address for endpoint in old}
        current = [endpoint for endpoint in old if endpoint.address in found]
        current += [self._create(base, a, old[0].resolver) for a in found if a not in known]
        absent = [endpoint for endpoint in old if endpoint.address not in found]
        replaced = any(endpoint.responding for endpoint in current)
        kept = [endpoint for endpoint in absent if endpoint.responding and not replaced]
        self._by_base[base] = current + kept
        self.configured[:] = [endpoint for b in self._bases for endpoint in self._by_base[b]]
        for endpoint in current:
            endpoint.retired = False
        for endpoint in absent:
            if self._next is endpoint and not (endpoint.retired and endpoint in kept):
                self._next = current[0]
            if not endpoint.retired:
                endpoint.retired = True
                self._on_retired(endpoint)
            if endpoint not in kept:
                endpoint.drain()

    def close(self) -> None:
        for endpoint in self:
            endpoint.close()
