/**
 * Finds and releases orphaned grants: grants of this session that have no handle (HF-11.6).
 *
 * For example, the server grants an acquire, but the response is lost. By the time the client
 * retries, the deduplication entry has been evicted and the acquire fails with `STALE_REQUEST`. The
 * grant would stay held for the life of the session, so the collector reads the lock and releases
 * any unknown grant of that owner.
 */
import { sleep } from "../platform/abort.js";
import type { Batcher } from "./batch.js";
import type { SessionControl } from "./control.js";
import type { EventStream } from "./events.js";
import { type Op, type OwnerState, releaseOp } from "./state.js";

const SCAN_INTERVAL_MS = 1000;

interface OrphanSession extends SessionControl {
  readonly batcher: Batcher;
  readonly events: EventStream;
}

/** Collects the orphaned grants of one session. */
export class OrphanCollector {
  #running = false;

  constructor(private readonly session: OrphanSession) {}

  /** Polls the locks of stale acquires until none can have an orphan. Only one loop runs at a time. */
  async collect(): Promise<void> {
    if (this.#running) return;
    this.#running = true;
    const candidates = new Set<Op>();
    while (this.#running && (await sleep(SCAN_INTERVAL_MS, this.session.lifetime.signal))) {
      for (const op of this.#takeUndeliverable()) candidates.add(op);
      for (const op of candidates) if (await this.#releaseOrphans(op)) candidates.delete(op);
      this.#running = candidates.size > 0 || this.#staleAcquires().length > 0;
    }
  }

  /** Returns the stale acquires that are still waiting for an outcome event. */
  #staleAcquires(): Op[] {
    return [...this.session.batcher.staleRequests.values()].filter((op) => op.request.case === "acquire");
  }

  /**
   * Takes over the stale acquires whose outcome event may never arrive. Removing them from
   * `staleRequests` prevents a late event from releasing the same grant again.
   */
  #takeUndeliverable(): Op[] {
    const ops = this.#staleAcquires().filter((op) => !this.session.events.willDeliver(op));
    for (const op of ops) this.session.batcher.staleRequests.delete(op.id);
    return ops;
  }

  /**
   * Sends one release for each orphan that the acquire's owner has on its lock. Returns true only
   * when the owner holds nothing there, because a known grant may hide an orphaned re-entry until
   * its handles are released.
   */
  async #releaseOrphans(op: Op): Promise<boolean> {
    const { session } = this;
    if (op.request.case !== "acquire") return true;
    const { claims, owner } = op.request.value;
    const lock = await session.events.readLock(claims[0]?.name ?? "").catch(() => undefined);
    if (lock === undefined) return false;
    const owned = lock.holders.filter((h) => h.sessionId === session.id && h.owner === owner);
    for (const { grant } of this.#isIdle(op.owner) ? owned : []) {
      if (grant !== undefined && !session.holds.has(grant.id) && !session.pendingReleases.has(grant.id)) {
        session.batcher.enqueue(releaseOp(op.owner, grant.id, op.label));
      }
    }
    return owned.length === 0 && lock.holdersTotal <= lock.holders.length;
  }

  /**
   * Reports whether the owner has no pending operation that could account for an unknown grant.
   * Such a grant is then either an orphan or has just ended, and releasing it is safe in both
   * cases.
   */
  #isIdle(owner: OwnerState | undefined): boolean {
    return [...this.session.batcher.pendingOps(), ...this.#staleAcquires()].every((op) => op.owner !== owner);
  }
}
