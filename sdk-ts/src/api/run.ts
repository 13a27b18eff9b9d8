/** `client.run`: retries a function after a deadlock (HF-11.7). */
import { HoldfastError } from "../errors.js";
import { sleep } from "../platform/abort.js";
import { backoff } from "../transport/retry.js";
import { formatClaims } from "../types.js";
import { RunAttempt } from "./attempt.js";
import type { Core } from "./core.js";
import type { Handle, Owner, Scope } from "./interfaces.js";
import { checkEagerFunction, checkEagerResult } from "./lazy.js";
import { OwnerImpl } from "./owner.js";
import { activeScope, enter } from "./scope.js";

/** How long a retry waits for the tasks of the failed attempt to release their handles. */
const RELEASE_WAIT_MS = 1000;
const RELEASE_POLL_MS = 20;

/** Retries only outside any scope, because an enclosing scope may hold a lock of the cycle. */
export async function run<T>(core: Core, fn: (owner: Owner) => Promise<T>): Promise<T> {
  checkEagerFunction(fn);
  const outer = activeScope(core);
  for (let failures = 1; ; failures++) {
    const attempt = new RunAttempt(outer?.attempt);
    try {
      return await runOnce(core, outer, attempt, fn);
    } catch (e) {
      const victim = HoldfastError.is(e, "DEADLOCK_VICTIM") || (attempt.victim && HoldfastError.is(e, "LOST"));
      if (outer !== undefined || !victim) throw e;
      if (!(await sleep(backoff(failures), core.closing.signal))) throw e;
      await awaitReleases(core, attempt, e);
    }
  }
}

/** Throws if a failed attempt keeps a plain handle, for which the next attempt might wait forever. */
async function awaitReleases(core: Core, attempt: RunAttempt<Handle>, cause: unknown): Promise<void> {
  for (let ms = 0; ; ms += RELEASE_POLL_MS) {
    const kept = attempt.newest(Infinity).find((handle) => handle.held && handle.owner.identity !== attempt.identity);
    if (kept === undefined) return;
    if (ms >= RELEASE_WAIT_MS) {
      const hint = "release it before the function ends, or acquire it with using or through the function's owner";
      const message = `run cannot retry after a deadlock, because its function still holds ${formatClaims(kept.claims)}`;
      throw new HoldfastError("DEADLOCK_VICTIM", `${message}: ${hint}`, { hint, cause });
    }
    if (!(await sleep(RELEASE_POLL_MS, core.closing.signal))) throw cause;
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
    result = await checkEagerResult(await enter(core, { handle: undefined, attempt, outer, ended: false }, () => fn(owner)));
  } catch (e) {
    await Promise.all(end(attempt).map((handle) => core.releaseQuietly(handle)));
    throw e;
  }
  const released = await Promise.allSettled(end(attempt).map((handle) => core.release(handle)));
  for (const r of released) if (r.status === "rejected") throw r.reason;
  return result;
}

/**
 * Ends an attempt and returns the handles of its explicit owner to release now. A block that outlasts the run releases
 * those acquired in it. Other handles may be in use by any task, so they are left alone.
 */
function end(attempt: RunAttempt<Handle>): Handle[] {
  const unused: Handle[] = [];
  attempt.end();
  for (const handle of attempt.newest(Infinity)) {
    if (handle.owner.attempt !== attempt) continue; // after the end, only the explicit owner has it
    const block = handle.owner.blocks.filter((scope) => !scope.ended && scope.attempt === attempt).at(-1);
    if (block === undefined) unused.push(handle);
    else (block.leftovers ??= []).push(handle);
  }
  return unused;
}
