/** Functions that run as a line of work: `run`, `using` and `within`. */
import type { Core } from "./core.js";
import { HoldfastError, LostError } from "./errors.js";
import type { Handle } from "./handle.js";
import { Owner } from "./owner.js";
import { backoff, follow, sleep } from "./retry.js";

/** What is carried along with a line of work, where the platform can. */
export interface Scope {
  readonly owner: Owner;
  /** The innermost handle; undefined if there is none. */
  readonly handle: Handle | undefined;
  readonly outer: Scope | undefined;
  /** Whether the work has ended. What it has left behind, such as a timer, still carries the scope. */
  readonly over: () => boolean;
}

/** The innermost scope whose work goes on. What gives back by itself what it takes begins there. */
function present(core: Core): Scope | undefined {
  let scope = core.scope.get();
  while (scope?.over()) scope = scope.outer;
  return scope;
}

/** Run a function within the scope of a handle. */
export function within<T>(core: Core, handle: Handle, fn: () => T, over = () => handle.owner.over): T {
  return core.scope.run({ owner: handle.owner, handle, outer: present(core), over }, fn);
}

/** Hold a lock while a function runs. */
export async function holding<T>(
  core: Core,
  acquire: () => Promise<Handle>,
  fn: (handle: Handle) => T | Promise<T>,
): Promise<T> {
  const handle = await core.scope.run(present(core), acquire);
  // A `run` that ends first tells the function so, and does not take the lock from under it.
  handle.owner.taken.delete(handle);
  const unfollow = handle.endWith(handle.owner.attempt?.signal);
  let over = false;
  let result: T;
  try {
    handle.check();
    result = await within(core, handle, () => fn(handle), () => over);
  } catch (e) {
    over = true;
    await core.leave(handle);
    throw e;
  } finally {
    unfollow();
  }
  over = true;
  const lost = handle.released ? undefined : handle.why();
  await handle.release();
  if (lost !== undefined) throw lost;
  return result;
}

/**
 * Run a function as one line of work: what is acquired for it and still held is released at its end.
 * If it was the victim of a deadlock it is run again after a pause, unless there is something around it
 * that may hold what the deadlock is about.
 */
export async function run<T>(core: Core, fn: (owner: Owner) => Promise<T>): Promise<T> {
  const outer = present(core);
  for (let failures = 1; ; failures++) {
    const owner = outer?.owner ?? new Owner(core);
    try {
      return await runOnce(core, outer, owner, fn);
    } catch (e) {
      if (outer !== undefined || !wasVictim(owner, e)) throw e;
      if (!(await sleep(backoff(failures), core.life.signal))) throw e;
    }
  }
}

async function runOnce<T>(
  core: Core,
  outer: Scope | undefined,
  whose: Owner,
  fn: (owner: Owner) => Promise<T>,
): Promise<T> {
  const attempt = new AbortController();
  const unfollow = follow(whose.attempt?.signal, attempt);
  const owner = whose.within(attempt);
  /** Cancel what is still being acquired; what is left to release, the last one first. */
  const end = (): Handle[] => {
    unfollow();
    owner.over = true;
    attempt.abort(new Error("the function given to run has ended"));
    return [...owner.taken].reverse();
  };
  let result: T;
  try {
    const scope = { owner, handle: outer?.handle, outer, over: () => owner.over };
    result = await core.scope.run(scope, () => fn(owner));
  } catch (e) {
    await Promise.all(end().map((taken) => core.leave(taken)));
    throw e;
  }
  const released = await Promise.allSettled(end().map((taken) => core.release(taken)));
  for (const r of released) if (r.status === "rejected") throw r.reason;
  return result;
}

/** Whether something failed because its own owner was the victim of a deadlock. */
function wasVictim(owner: Owner, e: unknown): boolean {
  return HoldfastError.is(e, "DEADLOCK_VICTIM") || (e instanceof LostError && owner.line?.victim === true);
}
