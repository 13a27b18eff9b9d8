/** Helpers for calls that wait for a session operation. */
import { endedByMove, HoldfastError } from "../errors.js";
import { cancellationError, Deadline } from "../platform/abort.js";
import type { Platform } from "../platform/platform.js";
import type { ProcessRef } from "../platform/timers.js";
import { attachBlockers } from "../session/outcome.js";
import type { Hold, Op, SessionView } from "../session/state.js";
import { type Config, requestTimeout, type WaitParams } from "./options.js";

/** The part of `Core` that waits use. */
export interface WaitCore {
  readonly config: Config;
  readonly processRef: ProcessRef;
}

export function throwIfCancelled(signals: readonly (AbortSignal | undefined)[], description: string): void {
  const aborted = signals.find((signal) => signal?.aborted);
  if (aborted !== undefined) throw cancellationError(aborted, description);
}

/** Resolves when the operation wakes its caller or the deadline aborts, whichever comes first. */
export function waitForCompletion(op: Op, deadline: Deadline): Promise<void> {
  if (op.done) return Promise.resolve();
  return new Promise((resolve) => {
    op.onDone = resolve;
    deadline.whenAborted(resolve);
  });
}

/**
 * Waits for the outcome of an operation. If the wait fails for any reason, it abandons the operation,
 * which cancels the wait and releases a grant that raced with the cancel (HF-7.5).
 */
export async function awaitOutcome(
  core: WaitCore,
  session: SessionView,
  op: Op,
  wait: Pick<WaitParams, "hasWaitLimit" | "waitMs">,
  signals: readonly (AbortSignal | undefined)[],
): Promise<void> {
  try {
    const deadline = new Deadline(requestTimeout(wait, core.config), signals);
    await core.processRef.until(waitForCompletion(op, deadline));
    deadline.dispose();
    if (op.done || op.error !== undefined) return;
    const e = deadline.toError(undefined, op.label, op.lastFailure) as HoldfastError;
    if (op.waiting && e.reason === "CANCELLED") attachBlockers(op, e);
    throw e;
  } catch (e) {
    if (!op.done) session.batcher.abandon(op);
    throw e;
  }
}

/** Takes the hold's conversion lock, or throws on cancellation or timeout. */
export async function lockConversion(core: WaitCore, hold: Hold, name: string, wait: WaitParams): Promise<void> {
  const deadline = new Deadline(requestTimeout(wait, core.config), [wait.signal]);
  let locked = false;
  let dequeue: () => void = () => undefined;
  await new Promise<void>((resolve) => {
    dequeue = hold.lockConversion(() => {
      locked = true;
      resolve();
    });
    deadline.whenAborted(resolve);
  });
  deadline.dispose();
  if (locked) return;
  dequeue();
  throw deadline.toError(undefined, `convert ${name} (queued behind another conversion)`, undefined);
}

/**
 * Runs an acquire. If its namespace moves, it continues at the new home, however long that takes (HF-11.31). It also
 * continues in a new session if an idle one was about to expire when it began, as in a frozen process (HF-11.40).
 */
export async function acrossSessions<T>(
  core: WaitCore & { readonly platform: Platform },
  wait: WaitParams,
  openSession: () => Promise<unknown>,
  send: (rest: WaitParams) => Promise<T>,
): Promise<T> {
  const { clock } = core.platform;
  const start = clock();
  const deadline = wait.hasWaitLimit ? start + wait.waitMs : Infinity;
  for (let first = true, moved = false; ; first = false) {
    try {
      if (first) return await send(wait);
      await openSession(); // first, because this counts against the wait limit
      return await send({ ...wait, waitMs: Math.min(wait.waitMs, Math.max(1, deadline - clock())) });
    } catch (e) {
      if (!HoldfastError.is(e)) throw e;
      moved ||= endedByMove(e);
      const thawed = first && e.expiredIdle && clock() - start < core.config.ttlMs / 2;
      if (!thawed && !endedByMove(e) && !(moved && e.unavailable && clock() < deadline)) throw e;
    }
  }
}
