/** `client.run`: releases a function's locks when it ends, and retries it after a deadlock (HF-11.7). */
import { HoldfastError, type LostError } from "../errors.js";
import { NameSet } from "../names.js";
import { linkAbort, sleep } from "../platform/abort.js";
import { backoff } from "../transport/retry.js";
import type { Claim } from "../types.js";
import type { Core } from "./core.js";
import type { Handle } from "./handle.js";
import { type Identity, Owner } from "./owner.js";
import { type AcquireForm, activeScope, enclosingHandles, enter, type Scope } from "./scope.js";

/** The names that the owner of a `run` holds or is acquiring. */
export class Reservations {
  readonly #names = new NameSet();
  #plainAcquires = 0;

  add(claims: readonly Claim[], form: AcquireForm): void {
    this.#names.add(claims);
    if (form === "plain") this.#plainAcquires++;
  }

  delete(claims: readonly Claim[], form: AcquireForm): void {
    this.#names.delete(claims);
    if (form === "plain") this.#plainAcquires--;
  }

  /**
   * Reports whether an acquire may share the owner (HF-11.5). Overlapping names could let two tasks into one lock.
   * A block shares it only to expose deadlocks through plain handles, which are not among its parents.
   */
  admits(claims: readonly Claim[], form: AcquireForm): boolean {
    return (form === "plain" || this.#plainAcquires > 0) && !this.#names.overlaps(claims);
  }
}

/** One call of the function passed to `run`. */
export class RunAttempt {
  /** The run's owner. A nested `run` shares that of the outer one. */
  readonly identity: Identity & { readonly reserved: Reservations };
  /** The handles to release at the end. */
  readonly handles = new Set<Handle>();
  /** Whether the server released one of its locks to break a deadlock. */
  victim = false;
  readonly #controller = new AbortController();
  readonly #unlink: () => void;

  constructor(private readonly outer: RunAttempt | undefined) {
    this.identity = outer?.identity ?? { reserved: new Reservations() };
    this.#unlink = linkAbort(outer?.signal, this.#controller);
  }

  /** Aborted when the attempt ends or loses a lock. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Returns the run's owner if the acquire may share it, and otherwise a new one. */
  identityFor(claims: readonly Claim[], form: AcquireForm): Identity {
    return this.identity.reserved.admits(claims, form) ? this.identity : {};
  }

  onLost(error: LostError): void {
    if (error.lostReason === "victim") this.#markVictim();
    this.#controller.abort(error);
  }

  #markVictim(): void {
    this.victim = true;
    if (this.outer !== undefined) this.outer.#markVictim();
  }

  /** Cancels pending acquires and returns the handles to release, newest first. */
  end(): Handle[] {
    this.#unlink();
    this.#controller.abort(new Error("the function given to run has ended"));
    return [...this.handles].reverse();
  }
}

/** Retries only outside any scope, because an enclosing scope may hold a lock of the cycle. */
export async function run<T>(core: Core, fn: (owner: Owner) => Promise<T>): Promise<T> {
  const outer = activeScope(core);
  for (let failures = 1; ; failures++) {
    const attempt = new RunAttempt(outer?.attempt);
    try {
      return await runOnce(core, outer, attempt, fn);
    } catch (e) {
      const victim = HoldfastError.is(e, "DEADLOCK_VICTIM") || (attempt.victim && HoldfastError.is(e, "LOST"));
      if (outer !== undefined || !victim) throw e;
      if (!(await sleep(backoff(failures), core.lifetime.signal))) throw e;
    }
  }
}

async function runOnce<T>(
  core: Core,
  outer: Scope | undefined,
  attempt: RunAttempt,
  fn: (owner: Owner) => Promise<T>,
): Promise<T> {
  const owner = new Owner(core, attempt.identity, enclosingHandles(outer), attempt);
  let result: T;
  try {
    result = await enter(core, { handle: undefined, attempt, outer, ended: false }, () => fn(owner));
  } catch (e) {
    await Promise.all(attempt.end().map((handle) => core.releaseQuietly(handle)));
    throw e;
  }
  const released = await Promise.allSettled(attempt.end().map((handle) => core.release(handle)));
  for (const r of released) if (r.status === "rejected") throw r.reason;
  return result;
}
