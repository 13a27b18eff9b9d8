/** Locks, where every session acquire starts. */
import { HoldfastError } from "../errors.js";
import type { Claim, Mode } from "../types.js";
import { checkOptions, checkValue, STRING } from "../validate.js";
import type { AcquireOptions, Handle, Lock } from "./interfaces.js";
import { checkMode, mergeOptions } from "./options.js";
import * as schemas from "./schemas.js";
import { type BlockArguments, blockArguments, type LockCore, withLock } from "./scope.js";

/** Implements `Lock`, which documents the members. */
export class LockImpl implements Lock {
  readonly #core: LockCore;

  constructor(
    core: LockCore,
    readonly claims: readonly Claim[],
    readonly defaults: AcquireOptions,
    readonly reentrant = false,
  ) {
    this.#core = core;
    for (const { name } of claims) checkValue("name", name, STRING);
  }

  shared(): Lock {
    return this.mode("shared");
  }

  exclusive(): Lock {
    return this.mode("exclusive");
  }

  mode(mode: Mode): Lock {
    const claims = this.claims.map((claim) => ({ ...claim, mode: checkMode(mode) }));
    return new LockImpl(this.#core, claims, this.defaults, this.reentrant);
  }

  acquire(options: AcquireOptions = {}): Promise<Handle> {
    const pending = this.#acquire(options);
    // Avoid an unhandled rejection if `run` cancels the acquire before the caller awaits it.
    pending.catch(() => undefined);
    return pending;
  }

  async #acquire(options: AcquireOptions): Promise<Handle> {
    return await this.#core.acquire(this, this.#withDefaults(options));
  }

  #withDefaults(options: AcquireOptions): AcquireOptions {
    return mergeOptions(this.defaults, checkOptions(options, schemas.ACQUIRE));
  }

  async tryAcquire(options: Omit<AcquireOptions, "waitMs"> = {}): Promise<Handle | undefined> {
    try {
      return await this.acquire({ ...checkOptions(options, schemas.TRY_ACQUIRE), waitMs: 0 });
    } catch (e) {
      if (HoldfastError.is(e, "HELD")) return undefined;
      throw e;
    }
  }

  using<T>(fn: (handle: Handle) => T | Promise<T>): Promise<T>;
  using<T>(options: AcquireOptions, fn: (handle: Handle) => T | Promise<T>): Promise<T>;
  async using<T>(...args: BlockArguments<AcquireOptions, (handle: Handle) => T | Promise<T>>): Promise<T> {
    const [options, fn] = blockArguments("using(options, fn)", args);
    return await withLock(this.#core, this, this.#withDefaults(options), fn);
  }

  toString(): string {
    return `Lock ${this.claims.map((c) => `${c.name} ${c.mode}`).join(", ")}`;
  }
}

export function isLock(value: unknown): value is Lock {
  return value instanceof LockImpl;
}
