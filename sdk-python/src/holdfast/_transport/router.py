"""Follows a namespace from cluster to cluster (HF-11.30)."""

import asyncio

from .._errors import HoldfastError, Reason, error, retryable
from .._gen.holdfast.v1.errors_pb import NamespaceHome
from .._gen.holdfast.v1.lock_pb import GetLockRequest
from .._gen.holdfast.v1.types_pb import ClusterRef
from .call import READ, Call, CallPolicy, Response, Timing
from .endpoint import Stubs, parse_endpoint
from .errors import may_be_proxy_error
from .transport import Transport
from .trust import RedirectPolicy

LOOKUP_INTERVAL = 1.0  # seconds between lookups at the configured cluster
LOOKUP_LOCK_NAME = "holdfast/home"  # unlike the names that probes read, it is redirected


class Router:
    """Selects the home of a namespace. Its methods must run on the engine thread.

    Each cluster has its own `Transport`, so cluster IDs, epochs, terms and leaders never mix.
    """

    def __init__(self, seed: Transport, namespace: str, policy: RedirectPolicy) -> None:
        self.seed = self.current = seed  # `seed` has the configured endpoints
        self._namespace, self._policy = namespace, policy
        self._transports: dict[tuple[str, ...], Transport] = {(): seed}  # by ID and endpoints
        self._generation = 0  # of the redirect that selected `current`
        self._lookup: asyncio.Task[None] | None = None
        self._stopped = False

    @property
    def last_error(self) -> HoldfastError | None:
        return self.current.last_error

    async def call_with_retry[T: Response](
        self, policy: CallPolicy, call: Call[T]
    ) -> tuple[T, Timing]:
        """Like `Transport.call_with_retry`, at the home unless the policy says otherwise."""
        return await self.seed.call_with_retry(policy, call, self if policy.namespaced else None)

    def transport_of(self, stubs: Stubs) -> Transport:
        """Return the transport of the cluster that the stubs call."""
        return next(t for t in self._transports.values() if t.credentials is stubs.credentials)

    def failed(self, at: Transport, e: HoldfastError) -> None:
        """Update `current` after a failed attempt, or fail with REDIRECT_REFUSED."""
        if at is not self.current or self._stopped or not _is_endpoint_specific(e):
            return
        if (home := _home_of(e)) is not None:
            if (refusal := self._follow(at, home)) and at is self.seed:
                raise error(
                    Reason.REDIRECT_REFUSED,
                    f"namespace {home.namespace} is in cluster {home.cluster}, but {refusal}",
                    hint="use that cluster's endpoints, or list its https hosts in trusted_hosts"
                    " or HOLDFAST_TRUSTED_HOSTS",
                ) from None
        elif at is not self.seed and e.reason is not Reason.RATE_LIMITED and self._lookup is None:
            self._lookup = asyncio.create_task(self._look_up(at))

    def _follow(self, source: Transport, home: NamespaceHome) -> str:
        """Select the home that `source` has named.

        If it must not be used, return the reason and select the configured cluster, which may be
        that very home under another address.
        """
        self.current, self._generation = self.seed, home.generation
        if home.cluster_id and home.cluster_id == self.seed.credentials.incarnation.cluster_id:
            return ""

        def refusal(url: str) -> str:
            return self._policy.refusal(url, source.uses_tls)

        bases = [parse_endpoint(url) for url in home.endpoints if not refusal(url)]
        if not bases:
            return refusal(home.endpoints[-1]) if home.endpoints else "its endpoints are unknown"
        key = (home.cluster_id, *bases)
        if key not in self._transports:
            self._transports[key] = self.seed.for_cluster(home.cluster_id, bases, refusal)
        self.current = self._transports[key]
        # The cluster may have had other endpoints before.
        known = [t.credentials.incarnation for t in self._transports.values()]
        epoch = max([home.epoch, *(i.epoch for i in known if i.cluster_id == home.cluster_id)])
        ref = ClusterRef(cluster_id=home.cluster_id, epoch=epoch)
        self.current.credentials.incarnation.observe(ref)
        return ""

    async def _look_up(self, failing: Transport) -> None:
        """Ask the configured cluster whether the namespace has left a home that is failing.

        This runs in the background, so that an outage of that cluster delays no call (HF-11.33).
        """
        request = GetLockRequest(name=LOOKUP_LOCK_NAME, namespace=self._namespace)
        served, home = True, None
        try:
            await self.seed.call_once(READ, lambda stubs: stubs.lock.get_lock(request))
        except HoldfastError as e:  # Only the home checks permissions.
            served, home = not _is_endpoint_specific(e), _home_of(e)
        if self.current is failing:
            if served:
                self.current = self.seed
            elif home is not None and home.generation >= self._generation:
                self._follow(self.seed, home)  # The next call reports a refusal.
        await asyncio.sleep(LOOKUP_INTERVAL)
        self._lookup = None

    def stop(self) -> None:
        """Cancel lookups and probes, and stop following redirects."""
        self._stopped = True
        for transport in self._transports.values():
            transport.prober.close()
        if self._lookup is not None:
            self._lookup.cancel()

    def close(self) -> None:
        """Close the transports of all clusters."""
        self.stop()
        for transport in self._transports.values():
            transport.close()


def _home_of(e: HoldfastError) -> NamespaceHome | None:
    return NamespaceHome.from_binary(e._home) if e.reason is Reason.WRONG_CLUSTER else None


def _is_endpoint_specific(e: HoldfastError) -> bool:
    return retryable(e) or may_be_proxy_error(e)
