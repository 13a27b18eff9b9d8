"""Tracks the client's cluster and the highest epoch that it has seen there (HF-11.20)."""

from collections.abc import Callable

from .._errors import Reason, error
from .._gen.holdfast.v1.types_pb import ClusterRef


class Incarnation:
    """Only the engine thread updates it. A forked child keeps what its parent has seen."""

    def __init__(self) -> None:
        self.cluster_id = ""  # empty until the first call that is not a probe
        self.on_raised: Callable[[ClusterRef], None] = lambda _: None
        self._epochs: dict[str, int] = {}  # by cluster ID, because probes may reach other clusters

    @property
    def epoch(self) -> int:
        """The epoch of the client's cluster, or else of the only one that has responded."""
        if not self.cluster_id and len(self._epochs) == 1:
            return max(self._epochs.values())
        return self._epochs.get(self.cluster_id, 0)

    def validate(self, ref: ClusterRef, source: object) -> None:
        """Fail with FORKED for a response from another cluster or an older epoch (HF-11.7)."""
        self.cluster_id = self.cluster_id or ref.cluster_id
        self.observe(ref)
        if ref.cluster_id != self.cluster_id:
            raise error(
                Reason.FORKED,
                f"{source} is in cluster {ref.cluster_id}, not {self.cluster_id}",
                hint="check that all endpoints belong to the same cluster",
            )
        if ref.epoch < self.epoch:
            raise error(
                Reason.FORKED,
                f"the response is from epoch {ref.epoch}, but the cluster is in epoch {self.epoch}",
                hint="a node is still serving data from before the cluster was restored",
            )

    def observe(self, ref: ClusterRef) -> bool:
        """Record the epoch of a response, and report whether it is from the current incarnation."""
        before = self.epoch
        if ref.cluster_id:
            self._epochs[ref.cluster_id] = max(ref.epoch, self._epochs.get(ref.cluster_id, 0))
        if self.epoch > before:
            self.on_raised(ref)
        return self.cluster_id in ("", ref.cluster_id) and ref.epoch >= self.epoch
