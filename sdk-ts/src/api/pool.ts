/** Pools: numbered permits over a list of items. */
import { HoldfastError, invalidArgument } from "../errors.js";
import type { Claim } from "../types.js";
import { ARRAY, checkValue, STRING } from "../validate.js";
import type { AcquireOptions, Handle, Semaphore } from "./interfaces.js";
import { LockImpl } from "./lock.js";
import { type BlockArguments, blockArguments, type LockCore } from "./scope.js";

/** The server's limit on the preferred slots of a claim (HF-27.10). */
const MAX_PREFERRED_SLOTS = 64;

/** Refuses a repeated item, which two holders would get at once. The error shows no item, as it may be a credential. */
function refuseRepeats(items: readonly unknown[]): void {
  const seen = new Map<unknown, number>();
  for (const [i, item] of items.entries()) {
    const first = seen.get(item);
    if (first !== undefined) throw invalidArgument("items", `item ${i} repeats item ${first}, so it would have two holders`);
    seen.set(item, i);
  }
}

/** The handle of one item of a pool. */
export interface ItemHandle<T> extends Handle {
  readonly item: T;
}

/**
 * Gives each item to one holder at a time, from a fair queue. Create it with `client.pool`. It is a semaphore with a
 * numbered permit for each item, so an item's fencing tokens increase (HF-11.41).
 *
 * Keep the object: of the free items, it prefers the one that it held most recently.
 */
export class Pool<T> {
  readonly #core: LockCore;
  readonly #items: readonly T[];
  readonly #defaults: AcquireOptions;
  /** The slots that this object has held, most recent first. */
  #recent: readonly number[] = [];

  /** @internal */
  constructor(
    core: LockCore,
    readonly name: string,
    items: readonly T[],
    defaults: AcquireOptions,
  ) {
    checkValue("name", name, STRING);
    checkValue("items", items, ARRAY);
    if (items.length === 0) throw invalidArgument("items", "a pool needs at least one item");
    refuseRepeats(items);
    this.#core = core;
    this.#items = [...items];
    this.#defaults = defaults;
  }

  /** One numbered permit of the pool, for `lockAll` and `declare`. Its slot is the index of an item. */
  get semaphore(): Semaphore {
    const permits = this.#items.length;
    const claim: Claim = { name: this.name, mode: "intention-exclusive", permits, take: 1, numbered: true, slots: this.#recent };
    return new LockImpl(this.#core, [claim], this.#defaults);
  }

  /**
   * Waits for a free item and returns its handle, which the caller must release. It fails like `Lock.acquire`, and
   * with `PERMITS_MISMATCH` if other users of the name list another number of items.
   */
  acquire(options: AcquireOptions = {}): Promise<ItemHandle<T>> {
    const pending = this.semaphore.acquire(options).then((handle) => this.#withItem(handle));
    // Avoid an unhandled rejection if `run` cancels the acquire before the caller awaits it.
    pending.catch(() => undefined);
    return pending;
  }

  /** Acquires an item without waiting. Returns undefined if none is free. */
  async tryAcquire(options: Omit<AcquireOptions, "waitMs"> = {}): Promise<ItemHandle<T> | undefined> {
    const handle = await this.semaphore.tryAcquire(options);
    return handle && (await this.#withItem(handle));
  }

  /** Acquires an item, runs a function as its block, and releases the item; see `Lock.using`. */
  using<R>(fn: (item: T, handle: Handle) => R | Promise<R>): Promise<R>;
  using<R>(options: AcquireOptions, fn: (item: T, handle: Handle) => R | Promise<R>): Promise<R>;
  async using<R>(...args: BlockArguments<AcquireOptions, (item: T, handle: Handle) => R | Promise<R>>): Promise<R> {
    const [options, fn] = blockArguments("using(options, fn)", args);
    return await this.semaphore.using(options, (handle) => fn(this.#take(handle), handle));
  }

  async #withItem(handle: Handle): Promise<ItemHandle<T>> {
    try {
      return Object.assign(handle, { item: this.#take(handle) });
    } catch (e) {
      await this.#core.releaseQuietly(handle);
      throw e;
    }
  }

  /** Returns the item of a new handle, and prefers its slot from now on. */
  #take(handle: Handle): T {
    handle.check(); // a grant that has already ended has no slots
    const slot = handle.slots[0]!;
    if (slot >= this.#items.length) {
      const message = `${this.name}: slot ${slot} is outside this pool's list of ${this.#items.length} items`;
      throw new HoldfastError("PERMITS_MISMATCH", message, { hint: "list an item for each permit of the semaphore" });
    }
    this.#recent = [slot, ...this.#recent.filter((other) => other !== slot)].slice(0, MAX_PREFERRED_SLOTS);
    return this.#items[slot] as T;
  }
}
