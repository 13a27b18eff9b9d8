/** Locks as the user names them. */
import type { Core } from "./core.js";
import { HoldfastError, invalid } from "./errors.js";
import type { Handle } from "./handle.js";
import { type AcquireOptions, joined, mode as checked } from "./options.js";
import * as schemas from "./schemas.js";
import { holding } from "./scope.js";
import type { Claim, Mode } from "./types.js";
import { checkOptions, checkValue, FUNCTION, STRING } from "./validate.js";

/** One or more names to acquire together, each in a mode. Making one asks nobody. */
export class Lock {
  /** @internal */
  constructor(
    private readonly core: Core,
    /** The names and modes. */
    readonly claims: readonly Claim[],
    /** @internal */
    readonly defaults: AcquireOptions,
  ) {
    for (const { name } of claims) checkValue("name", name, STRING);
  }

  /** The same lock together with other readers. */
  shared(): Lock {
    return this.mode("shared");
  }

  /** The same lock for oneself alone. */
  exclusive(): Lock {
    return this.mode("exclusive");
  }

  /** The same lock in another mode. */
  mode(mode: Mode): Lock {
    const claims = this.claims.map(({ name }) => ({ name, mode: checked(mode) }));
    return new Lock(this.core, claims, this.defaults);
  }

  /**
   * Wait until the lock is held, its wait limit passes (`WAIT_LIMIT_REACHED`) or its signal is aborted
   * (`CANCELLED`).
   *
   * While nobody can be reached it goes on trying; but if no session can be opened within the call
   * timeout, it fails (`UNAVAILABLE`).
   */
  acquire(options: AcquireOptions = {}): Promise<Handle> {
    const held = this.#acquire(options);
    held.catch(() => undefined); // `run` may end it before anybody waits for it
    return held;
  }

  async #acquire(options: AcquireOptions): Promise<Handle> {
    return await this.core.acquire(this.claims, this.#withDefaults(options));
  }

  #withDefaults(options: AcquireOptions): AcquireOptions {
    return joined(this.defaults, checkOptions(options, schemas.ACQUIRE));
  }

  /** Take the lock if it is free; undefined if it is held. */
  async tryAcquire(options: Omit<AcquireOptions, "waitMs"> = {}): Promise<Handle | undefined> {
    try {
      return await this.acquire({ ...checkOptions(options, schemas.TRY_ACQUIRE), waitMs: 0 });
    } catch (e) {
      if (HoldfastError.is(e, "HELD")) return undefined;
      throw e;
    }
  }

  /**
   * Hold the lock while a function runs, within the scope of the handle. If the lock was lost
   * meanwhile and the function threw nothing, it throws a `LostError`; if it is lost already when the
   * grant arrives, the function does not run.
   *
   * A nested `using` does not wait for the locks of the scopes around it, but concurrent ones exclude each other (HF-11.5).
   */
  using<T>(fn: (handle: Handle) => T | Promise<T>): Promise<T>;
  using<T>(options: AcquireOptions, fn: (handle: Handle) => T | Promise<T>): Promise<T>;
  async using<T>(
    first: AcquireOptions | ((handle: Handle) => T | Promise<T>),
    second?: (handle: Handle) => T | Promise<T>,
  ): Promise<T> {
    if (typeof first === "function" && second !== undefined) {
      throw invalid("options", "they must come before the function: using(options, fn)");
    }
    const [options, fn] = typeof first === "function" ? [{}, first] : [first, second!];
    checkValue("fn", fn, FUNCTION);
    return await holding(this.core, this.claims, this.#withDefaults(options), fn);
  }

  toString(): string {
    return `Lock ${this.claims.map((c) => `${c.name} ${c.mode}`).join(", ")}`;
  }
}
