/**
 * A cached grant and its uses (HF-32.9, HF-32.10, HF-32.14).
 *
 * The grant alternates between being in use and being idle until it is retired. For example, it is requested at time 0,
 * and recalled at 300 ms. If it is idle then, it is released at once. Otherwise the release of its use is sent to the
 * server, and if that has not happened by 310 ms, a renewal tells the server that the grant is really in use.
 */
import { real, startTimer, type Timer } from "../platform/timers.js";
import { confirmOp } from "../session/requests.js";
import type { Hold, Op } from "../session/state.js";
import type { HoldCache } from "../session/watchers.js";

/** How long after its request a grant may be reused. This bounds the effect of a lost event or a changed policy. */
const REUSE_MS = 1000;
/** Most uses end within this time after a recall, which saves the renewal. */
const CONFIRM_AFTER_MS = 10;

/** The callbacks through which a grant informs the cache. */
export interface GrantObserver {
  /** Its last use has ended, and it may be reused. */
  idle(grant: CachedGrant): void;
  /** It was idle, and can no longer be reused. */
  evicted(grant: CachedGrant): void;
  /** The first release request has arrived. `marked` is false if the use was already confirmed. */
  recalled(marked: boolean): void;
  /** It is lost, or the server has responded to its release. */
  ended(): void;
}

/** One handle's share of a cached grant. It does not refer to the handle, which can thus be garbage collected. */
export class Use {
  /** For an inner use, the nested grant that represents it at the server once a request has listed the cached grant. */
  registration: Hold | undefined;

  constructor(
    readonly grant: CachedGrant,
    /** Whether it has entered other uses of the grant (HF-32.14). */
    readonly inner: boolean,
  ) {}

  /** Ends the use, and returns the release to send and await, if any. */
  releaseRef(): Op | undefined {
    const nested = this.registration?.releaseRef();
    const op = this.grant.endUse(this);
    if (op !== undefined && nested !== undefined) send(this.grant.hold, nested);
    return op ?? nested;
  }
}

/** A grant that the server has marked as cached. Its hold has one reference for each use, and one while it is idle. */
export class CachedGrant implements HoldCache {
  /** The unreleased uses, oldest first. There are several only after a local re-entry. */
  readonly uses: Use[] = [];
  /** Whether it is waiting in the cache for its next use. */
  idle = false;
  #retired = false;
  #recalled = false;
  /** Fires at the reuse deadline, and then when the use must be confirmed. */
  #timer: Timer | undefined;
  #registering: Promise<void> | undefined;

  constructor(
    readonly hold: Hold,
    readonly key: string,
    private readonly observer: GrantObserver,
  ) {
    this.#awaitDeadline();
  }

  #awaitDeadline(): void {
    const restMs = this.hold.requestedAt + REUSE_MS - this.hold.session.context.platform.clock();
    this.#timer = startTimer(() => (restMs > 0 ? this.#awaitDeadline() : this.#retireAndConfirm()), Math.max(0, Math.ceil(restMs)));
  }

  /** Reports whether a use may begin at `now`. If not, the grant is retired. */
  reusable(now: number): boolean {
    const { hold } = this;
    if (now >= hold.requestedAt + REUSE_MS || hold.session.atRiskAt(now) || hold.check() !== undefined) this.retire();
    return !this.#retired;
  }

  beginUse(): Use {
    const use = new Use(this, this.uses.length > 0);
    if (use.inner) this.hold.refCount++;
    this.uses.push(use);
    this.idle = false;
    return use;
  }

  /** Ends a use. Returns the release to send if it was the last one of a retired grant. */
  endUse(use: Use): Op | undefined {
    const { uses } = this;
    if (uses.at(-1) === use) uses.pop();
    else uses.splice(uses.indexOf(use), 1);
    if (this.#retired || uses.length > 0) return this.hold.releaseRef();
    this.idle = true;
    this.observer.idle(this);
    return undefined;
  }

  /** Prevents any further use, and releases the grant in the background if it is idle. */
  retire(): void {
    this.#retired = true;
    if (!this.idle) return;
    this.idle = false;
    this.observer.evicted(this);
    send(this.hold, this.hold.releaseRef());
  }

  recalled(): void {
    if (this.#recalled) return;
    this.#recalled = true;
    this.observer.recalled(this.hold.marked);
    this.#retireAndConfirm();
  }

  ended(): void {
    real.clearTimeout(this.#timer);
    this.retire();
    this.observer.ended();
  }

  #retireAndConfirm(): void {
    const { hold } = this;
    this.retire();
    real.clearTimeout(this.#timer);
    if (this.uses.length === 0) return;
    this.#timer = startTimer(() => {
      if (!hold.marked || hold.released || hold.lost !== undefined) return;
      hold.marked = false;
      send(hold, confirmOp(hold));
    }, CONFIRM_AFTER_MS);
  }

  /**
   * Gives each inner use a nested grant, so that a request that enters the cached grant waits for the inner uses that
   * it does not enter (HF-32.14). The grant must be retired. `acquire` try-acquires its key for a new owner.
   */
  register(acquire: (parents: Hold[]) => Promise<Hold>): Promise<void> | undefined {
    if (!this.uses.some((use) => use.inner && use.registration === undefined)) return undefined;
    this.#registering ??= this.#registerInOrder(acquire).finally(() => (this.#registering = undefined));
    return this.#registering;
  }

  async #registerInOrder(acquire: (parents: Hold[]) => Promise<Hold>): Promise<void> {
    for (const use of [...this.uses]) {
      if (!use.inner || use.registration !== undefined || !this.uses.includes(use)) continue;
      const registration = await acquire([this.hold, ...this.uses.flatMap((earlier) => earlier.registration ?? [])]);
      if (this.uses.includes(use)) {
        use.registration = registration;
        this.hold.inheritFrom([registration]);
      } else {
        send(registration, registration.releaseRef());
      }
    }
  }
}

/** Sends an operation for whose result nobody waits. */
function send({ session }: Hold, op: Op | undefined): void {
  if (op !== undefined && session.ended === undefined) session.batcher.enqueue(op);
}
