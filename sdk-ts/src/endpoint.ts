/** The connections and health of one server address. */
import { type Client, createClient } from "@connectrpc/connect";

import type { Breaker } from "./breaker.js";
import { AdminService } from "./gen/holdfast/v1/admin_pb.js";
import { ClusterService } from "./gen/holdfast/v1/cluster_pb.js";
import { LockService } from "./gen/holdfast/v1/lock_pb.js";
import { SessionService } from "./gen/holdfast/v1/session_pb.js";
import type { Platform, Via, Wire } from "./platform.js";

/** How long an endpoint is not followed as the leader after a network failure. */
const DISTRUST = 10_000;
/** Minimum time between redials. It doubles while the endpoint keeps failing. */
const REDIAL_FIRST = 1000;
const REDIAL_MOST = 30_000;

/** RPC clients for one channel of one endpoint. */
export interface Services {
  readonly lock: Client<typeof LockService>;
  readonly session: Client<typeof SessionService>;
  readonly cluster: Client<typeof ClusterService>;
  readonly admin: Client<typeof AdminService>;
}

/** A configured or discovered server address, with its circuit breaker and connections. */
export class Node {
  /** Earliest time at which the event stream may be moved to this endpoint again. */
  drawsAt = Number.NEGATIVE_INFINITY;
  /** True if the endpoint was configured or has responded, and has not failed since. */
  reachable = false;
  /** The highest Raft term that the node is known to have reached. */
  term = 0n;
  /** Earliest time of the next liveness probe. */
  checkAt = Number.NEGATIVE_INFINITY;
  /** The long-running calls in flight. They are aborted if a probe times out. */
  readonly long = new Set<AbortController>();
  readonly #wire: Wire;
  readonly #services = new Map<Via, Services>();
  readonly #redialled = new Map<Via, number>();
  #redialPause = REDIAL_FIRST;
  #distrusted = Number.NEGATIVE_INFINITY;

  constructor(
    readonly base: string,
    readonly breaker: Breaker,
    platform: Platform,
  ) {
    this.#wire = platform.connect(base);
  }

  services(via: Via): Services {
    let made = this.#services.get(via);
    if (made === undefined) {
      const transport = this.#wire.transport(via);
      made = {
        lock: createClient(LockService, transport),
        session: createClient(SessionService, transport),
        cluster: createClient(ClusterService, transport),
        admin: createClient(AdminService, transport),
      };
      this.#services.set(via, made);
    }
    return made;
  }

  connected(via: Via): Promise<unknown> {
    return this.#wire.connected(via);
  }

  answered(): void {
    this.#redialPause = REDIAL_FIRST;
  }

  /** Starts the cooldown and, unless it did so recently, redials the channel with a new DNS lookup. */
  failed(via: Via, now: number): void {
    this.#distrusted = now + DISTRUST;
    this.reachable = false;
    const last = this.#redialled.get(via);
    if (last !== undefined && now - last < this.#redialPause) return;
    if (last !== undefined) this.#redialPause = Math.min(REDIAL_MOST, 2 * this.#redialPause);
    this.#redialled.set(via, now);
    this.#services.delete(via);
    this.#wire.redial(via);
  }

  observe(term: bigint): void {
    if (term > this.term) this.term = term;
  }

  trusted(now: number): boolean {
    return now >= this.#distrusted;
  }

  close(): void {
    this.#wire.close();
  }
}
