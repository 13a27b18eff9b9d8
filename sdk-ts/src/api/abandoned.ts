/**
 * Notices handles that were garbage collected (HF-11.37). Nothing can release them, but work may still be running
 * under their locks. The client therefore keeps such a lock for as long as it had promised to, and no longer.
 */
import { startTimer, type Timer } from "../platform/timers.js";
import type { Hold } from "../session/state.js";
import type { HoldWatcher } from "../session/watchers.js";
import type { Identity } from "./attempt.js";
import type { Use } from "./cached_grant.js";

/** Most handles are released sooner than this, and then never pay for a weak reference or a formatted stack. */
const WEAKEN_AFTER_MS = 1000;

/** The client's only reference to a handle, through which its hold notifies it. */
export class HandleRef implements HoldWatcher {
  /** Set while `AbandonedHandles` watches the handle. */
  onCollected: ((ref: HandleRef) => void) | undefined;
  #target: HoldWatcher | WeakRef<HoldWatcher> | undefined;
  #pinned = false;

  /** `target` must be reachable exactly as long as the handle is. */
  constructor(
    readonly hold: Hold,
    readonly use: Use | undefined,
    readonly identity: Identity,
    target: HoldWatcher,
    private readonly client: { forget(ref: HandleRef): void },
  ) {
    this.#target = target;
  }

  get #watcher(): HoldWatcher | undefined {
    return this.#target instanceof WeakRef ? this.#target.deref() : this.#target;
  }

  /** Keeps the handle reachable, because a listener or a signal observes it. */
  pin(): void {
    this.#pinned = true;
    this.#target = this.#watcher ?? this.#target;
  }

  /** Lets the handle be collected unless it is pinned, and returns what is collected with it. */
  weaken(): object | undefined {
    const watcher = this.#pinned ? undefined : this.#watcher;
    if (watcher !== undefined) this.#target = new WeakRef(watcher);
    return watcher;
  }

  /** Reports that the handle was garbage collected. The runtime calls this, and so may a test. */
  collected(): void {
    this.#target = undefined;
    this.onCollected?.(this);
  }

  lost(): void {
    this.client.forget(this);
    this.#watcher?.lost();
  }

  atRisk(): void {
    this.#watcher?.atRisk();
  }

  releaseRequested(): void {
    this.#watcher?.releaseRequested?.();
  }

  released(): void {
    this.client.forget(this);
    this.#watcher?.released?.();
  }
}

/** How a handle was acquired outside a block. */
export interface Origin {
  /** Has the stack of the call. A hit on a cached lock records none (HF-32.16). */
  readonly site: Error | undefined;
  readonly lockDelayMs: number;
}

/** An `Origin` without its error, which refers to the receivers on its stack, and so perhaps to the handle. */
interface Watched {
  readonly stack: string;
  readonly lockDelayMs: number;
}

function withoutError({ site, lockDelayMs }: Origin): Watched {
  return { stack: site?.stack?.replace(/^Error\n/, "") ?? "    (unknown for a reused cached lock)", lockDelayMs };
}

/** Watches the handles that were acquired outside a block. */
export class AbandonedHandles {
  readonly #recent = new Map<HandleRef, Origin>();
  readonly #older = new Map<HandleRef, Watched>();
  readonly #registry = new FinalizationRegistry<HandleRef>((ref) => ref.collected());
  readonly #onCollected = (ref: HandleRef): void =>
    this.#expire(ref, this.#older.get(ref) ?? withoutError(this.#recent.get(ref)!));
  #timer: Timer | undefined;

  constructor(
    private readonly warn: (message: string) => void,
    private readonly onAbandoned: (ref: HandleRef) => void,
  ) {}

  watch(ref: HandleRef, origin: Origin): void {
    ref.onCollected = this.#onCollected;
    this.#recent.set(ref, origin);
    this.#timer ??= startTimer(() => this.#weakenRecent(), WEAKEN_AFTER_MS);
  }

  forget(ref: HandleRef): void {
    ref.onCollected = undefined;
    this.#recent.delete(ref);
    if (this.#older.delete(ref)) this.#registry.unregister(ref);
  }

  #weakenRecent(): void {
    this.#timer = undefined;
    for (const [ref, origin] of this.#recent) {
      this.#older.set(ref, withoutError(origin));
      const target = ref.weaken();
      if (target !== undefined) this.#registry.register(target, ref, ref);
    }
    this.#recent.clear();
  }

  #expire(ref: HandleRef, { stack, lockDelayMs }: Watched): void {
    const { hold } = ref;
    const { session } = hold;
    const delayMs = session.validUntil() - session.context.platform.clock() + lockDelayMs;
    this.onAbandoned(ref);
    this.warn(
      `the handle of ${hold.name} was garbage collected while held, so the lock is released in ` +
        `${Math.round(delayMs / 1000)} s. Keep the handle and release it, or call using. It was acquired here:\n${stack}`,
    );
    startTimer(() => {
      if (hold.released || session.ended !== undefined) return;
      hold.watchers.delete(ref);
      ref.released();
      const op = (ref.use ?? hold).releaseRef();
      if (op !== undefined) session.batcher.submit(op);
    }, delayMs);
  }
}
