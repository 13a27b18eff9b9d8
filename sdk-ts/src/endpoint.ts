/** What the client has and knows of one node. */
import { type Client, createClient } from "@connectrpc/connect";

import type { Breaker } from "./breaker.js";
import { AdminService } from "./gen/holdfast/v1/admin_pb.js";
import { ClusterService } from "./gen/holdfast/v1/cluster_pb.js";
import { LockService } from "./gen/holdfast/v1/lock_pb.js";
import { SessionService } from "./gen/holdfast/v1/session_pb.js";
import type { Platform, Via, Wire } from "./platform.js";

const DISTRUST = 10_000; // how long the address of a leader that failed is not followed
const REDIAL_FIRST = 1000; // how often an endpoint's connections are given up, while it answers nothing
const REDIAL_MOST = 30_000; // doubling up to this

/** The services of one node over one kind of connection. */
export interface Services {
  readonly lock: Client<typeof LockService>;
  readonly session: Client<typeof SessionService>;
  readonly cluster: Client<typeof ClusterService>;
  readonly admin: Client<typeof AdminService>;
}

/** One endpoint: its breaker and its connections. */
export class Node {
  /** When it may draw the events again. */
  drawsAt = Number.NEGATIVE_INFINITY;
  /** It was given or has answered, and has not failed since. */
  reachable = false;
  /** The highest Raft term that it is known to have reached. */
  term = 0n;
  /** When it may be checked again. */
  checkAt = Number.NEGATIVE_INFINITY;
  /** What cuts the long attempts that wait for it. */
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

  /** Note that it answers. */
  answered(): void {
    this.#redialPause = REDIAL_FIRST;
  }

  /** Note a failure on the way: the name is resolved again before the next call. */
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
