/** Tracks the client's cluster and the highest epoch that it has seen there (HF-11.20). */
import { HoldfastError } from "../errors.js";
import type { ClusterRef } from "../gen/holdfast/v1/types_pb.js";

export class Incarnation {
  /** Empty until the first call that is not a probe. */
  clusterId = "";
  /** Called when a response raises `epoch`. */
  readonly listeners: ((ref: ClusterRef) => void)[] = [];
  /** By cluster ID, because probes may reach other clusters. */
  readonly #epochs = new Map<string, number>();

  /** The epoch of the client's cluster, or else of the only one that has responded. */
  get epoch(): number {
    if (this.clusterId === "" && this.#epochs.size === 1) return Math.max(...this.#epochs.values());
    return this.#epochs.get(this.clusterId) ?? 0;
  }

  /** Records the epoch of a response, and reports whether it is from the current incarnation. */
  observe(ref: ClusterRef): boolean {
    const before = this.epoch;
    if (ref.clusterId !== "") this.#epochs.set(ref.clusterId, Math.max(ref.epoch, this.#epochs.get(ref.clusterId) ?? 0));
    if (this.epoch > before) for (const listener of this.listeners) listener(ref);
    return (this.clusterId === "" || this.clusterId === ref.clusterId) && ref.epoch >= this.epoch;
  }

  /** Records the response to a call, or throws `FORKED` if it is from another cluster or an older epoch (HF-11.7). */
  verify(ref: ClusterRef, baseUrl: string): void {
    this.clusterId ||= ref.clusterId;
    if (this.observe(ref)) return;
    if (ref.clusterId !== this.clusterId) {
      throw new HoldfastError("FORKED", `${baseUrl} is in cluster ${ref.clusterId}, not ${this.clusterId}`, {
        hint: "check that all endpoints belong to the same cluster",
      });
    }
    throw new HoldfastError(
      "FORKED",
      `response is from epoch ${ref.epoch}, but the client has already seen epoch ${this.epoch}`,
      { hint: "a node is still serving state from before the cluster was restored" },
    );
  }
}
