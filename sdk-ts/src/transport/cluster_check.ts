/** Checks that all endpoints belong to one cluster (HF-11.13). */
import { HoldfastError } from "../errors.js";
import type { Logger } from "../logger.js";
import { Deadline, raceAbort, sleep } from "../platform/abort.js";
import type { Platform } from "../platform/platform.js";
import type { Credentials } from "./credentials.js";
import type { Endpoint } from "./endpoint.js";
import type { Transport } from "./transport.js";

const PROBE_NAME = "holdfast/cluster-id";
const PROBE_TIMEOUT_MS = 3000;
/** How long acquires wait for more responses after the first. */
const GRACE_MS = 250;
/** Minimum time between checks while the cluster IDs differ. */
const INTERVAL_MS = 1000;

export class ClusterCheck {
  /** Whether `verify` may be skipped from now on. */
  passed = false;
  #ready = Promise.resolve();
  #nextAt = Number.NEGATIVE_INFINITY;
  #mismatch: string | undefined;

  constructor(
    private readonly platform: Platform,
    private readonly credentials: Credentials,
    private readonly log: Logger,
    private readonly closed: AbortSignal,
  ) {}

  /** Rejects with `FORKED` if the endpoints are known to differ. Starts a check if one is due, and waits briefly for it. */
  async verify(transport: Transport, signal: AbortSignal): Promise<void> {
    if (!this.passed && this.platform.clock() >= this.#nextAt) {
      this.#nextAt = Number.POSITIVE_INFINITY;
      this.#ready = new Promise((resolve, reject) => void this.#run(transport, resolve).then(resolve, reject));
    }
    await raceAbort(signal, this.#ready);
    if (this.#mismatch !== undefined) {
      throw new HoldfastError("FORKED", this.#mismatch, { hint: "correct the endpoints or stop the foreign node" });
    }
  }

  async #run(transport: Transport, unblock: () => void): Promise<void> {
    await transport.addresses.pending();
    const { configured } = transport.addresses;
    const clusters = new Set<string>();
    const memberships: string[] = [];
    const probes = (configured.length > 1 ? configured : []).map(async (endpoint, i) => {
      const id = await this.#probe(transport, endpoint, i === 0);
      if (id === "") return;
      if (i === 0 || clusters.size === 0) transport.startAt(endpoint); // so that an unresponsive first endpoint costs no attempt
      void sleep(GRACE_MS, this.closed).then(unblock);
      clusters.add(id);
      memberships.push(`${endpoint.baseUrl} is in ${id}`);
      if (clusters.size > 1)
        this.#mismatch = `endpoints belong to different clusters: ${memberships.sort().join(", ")}`;
    });
    await Promise.all(probes);
    this.#nextAt = this.platform.clock() + INTERVAL_MS;
    this.passed = clusters.size < 2;
    if (this.passed) this.#mismatch = undefined;
    if (this.#mismatch !== undefined) this.log.error?.(this.#mismatch);
  }

  /**
   * The cluster ID of an endpoint, or "". This affects neither routing nor breakers. Only the connection to the first
   * endpoint stays open, because the session is likely to need it.
   */
  async #probe(transport: Transport, configured: Endpoint, first: boolean): Promise<string> {
    const endpoint = first ? configured : transport.newEndpoint(configured.baseUrl, configured.address);
    const deadline = new Deadline(PROBE_TIMEOUT_MS, [this.closed]);
    try {
      await raceAbort(deadline.signal, endpoint.connected("control"));
      await this.credentials.ready(deadline.signal);
      deadline.signal.throwIfAborted();
      const locks = endpoint.services("control").lock;
      const response = await locks.getLock({ name: PROBE_NAME, stale: true }, { signal: deadline.signal });
      if (response.cluster !== undefined) this.credentials.incarnation.observe(response.cluster);
      return response.cluster?.clusterId ?? "";
    } catch {
      return "";
    } finally {
      deadline.dispose();
      if (!first) endpoint.close();
    }
  }
}
