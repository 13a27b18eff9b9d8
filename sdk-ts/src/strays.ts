/**
 * Strays: grants of a session that nobody here knows.
 *
 * The service has forgotten the answer to their acquire, and no event has told it. They would be held as
 * long as the session lives, so they are looked for, and released (HF-11.6).
 */
import { type Line, releaseOp } from "./hold.js";
import type { Op } from "./op.js";
import { sleep } from "./retry.js";
import type { Session } from "./session.js";

/** Milliseconds between two looks. */
const PAUSE = 1000;

/** Looks for the strays of one session. */
export class Strays {
  #seeking = false;

  constructor(private readonly session: Session) {}

  /** Look at the locks of forgotten acquires until none of them can have left a stray. */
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

  /** The acquires that are forgotten, and left to the events. */
  #forgotten(): Op[] {
    return [...this.session.batcher.forgotten.values()].filter((op) => op.request.case === "acquire");
  }

  /**
   * Take those whose outcome no event is sure to tell. One that does is not heeded any more, or a grant
   * could be released twice.
   */
  #takeUntold(): Op[] {
    const untold = this.#forgotten().filter((op) => !this.session.listener.willTell(op));
    for (const op of untold) this.session.batcher.forgotten.delete(op.id);
    return untold;
  }

  /**
   * Release one use of each stray that the owner of an acquire has on its lock. Returns whether the owner
   * is sure to hold nothing there: a grant that is known may have a use more than is known, which shows
   * when the others have ended.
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
   * Whether nothing of an owner is under way. Only then is a grant that is not known surely nobody's: it
   * is a stray, or it has ended since it was read, and then its release changes nothing.
   */
  #idle(line: Line | undefined): boolean {
    return [...this.session.batcher.underWay(), ...this.#forgotten()].every((op) => op.line !== line);
  }
}
