/** `client.run`: releases a function's locks when it ends, and retries it after a deadlock (HF-11.7). */
import { HoldfastError } from "../errors.js";
import { sleep } from "../platform/abort.js";
import { backoff } from "../transport/retry.js";
import { RunAttempt } from "./attempt.js";
import type { Core } from "./core.js";
import type { Handle, Owner, Scope } from "./interfaces.js";
import { OwnerImpl } from "./owner.js";
import { activeScope, enter } from "./scope.js";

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
      if (!(await sleep(backoff(failures), core.closing.signal))) throw e;
    }
  }
}

async function runOnce<T>(
  core: Core,
  outer: Scope | undefined,
  attempt: RunAttempt<Handle>,
  fn: (owner: Owner) => Promise<T>,
): Promise<T> {
  const owner = new OwnerImpl(core, attempt.identity, [], [], attempt);
  let result: T;
  try {
    result = await enter(core, { handle: undefined, attempt, outer, ended: false }, () => fn(owner));
  } catch (e) {
    await Promise.all(end(attempt).map((handle) => core.releaseQuietly(handle)));
    throw e;
  }
  const released = await Promise.allSettled(end(attempt).map((handle) => core.release(handle)));
  for (const r of released) if (r.status === "rejected") throw r.reason;
  return result;
}

/** Ends an attempt and returns the handles to release now. A block that outlasts the run releases those acquired in it. */
function end(attempt: RunAttempt<Handle>): Handle[] {
  const unused: Handle[] = [];
  for (const handle of attempt.end()) {
    const block = handle.owner.blocks.filter((scope) => !scope.ended && scope.attempt === attempt).at(-1);
    if (block === undefined) unused.push(handle);
    else (block.leftovers ??= []).push(handle);
  }
  return unused;
}
