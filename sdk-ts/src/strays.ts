/**
 * Finds and releases orphaned grants: grants of this session that have no handle (HF-11.6).
 *
 * For example, the server grants an acquire, but the response is lost. By the time the client
 * retries, the deduplication entry has been evicted and the acquire fails with `STALE_REQUEST`. The
 * grant would stay held for the life of the session, so the collector reads the lock and releases
 * any unknown grant of that owner.
 */
import { type Line, releaseOp } from "./hold.js";
import type { Op } from "./op.js";
import { sleep } from "./retry.js";
import type { Session } from "./session.js";

const PAUSE = 1000;

/** Collects the orphaned grants of one session. */
export class Strays {
  #seeking = false;

  constructor(private readonly session: Session) {}

  /** Polls the locks of stale acquires until none can have an orphan. Only one loop runs at a time. */
  async seek(): Promise<void> {
    if (this.#seeking) return;
    this.#seeking = true;
    const sought = new Set<Op>();
    while (this.#seeking && (await sleep(PAUSE, this.session.life.signal))) {
      for (const op of this.#takeUntold()) sought.add(op);
      for (const op of sought) if (await this.#look(op)) sought.delete(op);
      this.#seeking = sought.size > 0 || this.#forgotten().length > 0;
    }
  }

  /** Returns the stale acquires that are still waiting for an outcome event. */
  #forgotten(): Op[] {
    return [...this.session.batcher.forgotten.values()].filter((op) => op.request.case === "acquire");
  }

  /**
   * Takes over the stale acquires whose outcome event may never arrive. Removing them from
   * `staleRequests` prevents a late event from releasing the same grant again.
   */
  #takeUntold(): Op[] {
    const untold = this.#forgotten().filter((op) => !this.session.listener.willTell(op));
    for (const op of untold) this.session.batcher.forgotten.delete(op.id);
    return untold;
  }

  /**
   * Sends one release for each orphan that the acquire's owner has on its lock. Returns true only
   * when the owner holds nothing there, because a known grant may hide an orphaned re-entry until
   * its handles are released.
   */
  async #look(op: Op): Promise<boolean> {
    const { session } = this;
    if (op.request.case !== "acquire") return true;
    const { claims, owner } = op.request.value;
    const lock = await session.listener.readLock(claims[0]?.name ?? "").catch(() => undefined);
    if (lock === undefined) return false;
    const its = lock.holders.filter((h) => h.sessionId === session.id && h.owner === owner);
    for (const { grant } of this.#idle(op.line) ? its : []) {
      if (grant !== undefined && !session.holds.has(grant.id) && !session.forsaken.has(grant.id)) {
        session.batcher.enqueue(releaseOp(op.line, grant.id, op.label));
      }
    }
    return its.length === 0 && lock.holdersTotal <= lock.holders.length;
  }

  /**
   * Reports whether the owner has no pending operation that could account for an unknown grant.
   * Such a grant is then either an orphan or has just ended, and releasing it is safe in both
   * cases.
   */
  #idle(line: Line | undefined): boolean {
    return [...this.session.batcher.underWay(), ...this.#forgotten()].every((op) => op.line !== line);
  }
}
