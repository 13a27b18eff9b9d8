/** Sends an acquire in a session, and repeats it until it has a result for the caller. */
import { HoldfastError, invalidArgument, reachedWaitLimit } from "../errors.js";
import { Deadline, raceAbort, sleep } from "../platform/abort.js";
import type { Platform } from "../platform/platform.js";
import { acquireOp } from "../session/requests.js";
import type { Hold, Op, OwnerState, SessionView } from "../session/state.js";
import type { TraceContext } from "../telemetry.js";
import { backoff } from "../transport/retry.js";
import type { Claim } from "../types.js";
import { CachedGrant } from "./cached_grant.js";
import { requestTimeout, resolveWait, type WaitParams } from "./options.js";
import { type Listing, parentLost, selfDeadlock } from "./ownership.js";
import { RecallRetry } from "./recall.js";
import { missingSlots } from "./slots.js";
import { awaitOutcome, type WaitCore } from "./waiting.js";

/** The part of `Core` that requests use. `Core` documents the members. */
export interface RequestCore extends WaitCore {
  readonly platform: Platform;
  sendRelease(session: SessionView, op: Op | undefined, trace: TraceContext | undefined): Promise<void>;
}

export interface GrantRequest {
  readonly owner: OwnerState;
  readonly claims: readonly Claim[];
  readonly wait: WaitParams;
  /** Returns the grants to list. Each attempt calls it, because some may have been released meanwhile. */
  readonly list: () => Listing;
  readonly signals: readonly (AbortSignal | undefined)[];
  readonly trace?: TraceContext | undefined;
}

export async function requestGrant(core: RequestCore, request: GrantRequest): Promise<Hold> {
  const { owner, claims, signals, trace } = request;
  const { session } = owner;
  const { clock } = core.platform;
  let { wait } = request;
  let recall: RecallRetry | undefined;
  for (let retries = 0; ; ) {
    const { parents, enclosing } = request.list();
    for (const listed of [...parents, ...enclosing]) checkReference(session, listed);
    const tokens = parents.map((parent) => parent.token); // an upgrade may change them during the wait
    const op = acquireOp(owner, claims, wait, parents, enclosing);
    op.trace = trace;
    op.submittedAt = clock();
    if (wait.hasWaitLimit && wait.waitMs > 0) op.waitDeadline = op.submittedAt + wait.waitMs;
    session.batcher.submit(op);
    await awaitOutcome(core, session, op, wait, signals);
    if (op.retryAfter !== undefined) {
      const deadline = new Deadline(requestTimeout(wait, core.config), signals);
      await raceAbort(deadline.signal, op.retryAfter).catch(() => undefined);
      // The grant may be an orphan, which is released only while its owner is idle, so back off.
      if (retries > 0) await sleep(backoff(retries), deadline.signal);
      retries++;
      deadline.dispose();
      continue;
    }
    if (reachedWaitLimit(op.error) && !wait.hasWaitLimit) continue;
    const again = op.recalling ? await (recall ??= new RecallRetry(clock)).next(wait, signals, op.label) : undefined;
    if (again !== undefined) {
      wait = again;
      continue;
    }
    if (op.error?.reason === "SELF_DEADLOCK") throw selfDeadlock(claims, enclosing);
    if (op.error?.reason === "PARENT_LOST") throw parentLost(op.error, parents);
    if (op.error !== undefined) throw op.error;
    const { hold } = op;
    if (hold === undefined) throw new HoldfastError("INTERNAL", `${op.label}: GRANTED response has no grant`);
    const unnumbered = hold.lost === undefined ? missingSlots(claims, hold.claims) : undefined;
    if (unnumbered !== undefined) {
      await core.sendRelease(session, hold.releaseRef(), trace).catch(() => undefined); // it continues in the background
      throw unnumbered;
    }
    hold.inheritFrom(parents.filter((parent, i) => hold.token === parent.token || hold.token === tokens[i]));
    return hold;
  }
}

/** Refuses a cached grant that the client has borrowed from itself (HF-32.11). */
function checkReference(session: SessionView, { id, name, session: lender }: Hold): void {
  if (lender === session || lender.id !== session.id || session.holds.get(id)?.cached !== true) return;
  const hint = "pass its handle as parent";
  throw invalidArgument("parent", `${name} is cached, so its reference may name an earlier use: ${hint}`, { hint });
}

/**
 * Tells the server of the inner uses of the retired grants that a request is about to list (HF-32.14). Returns undefined
 * if it knows them all.
 */
export function registerInnerUses(
  core: RequestCore,
  listed: readonly Hold[],
  signals: readonly (AbortSignal | undefined)[],
): Promise<void> | undefined {
  const pending = listed.flatMap(({ cache, session, claims }) => {
    if (!(cache instanceof CachedGrant)) return [];
    // Other requests may be waiting for the same registration, so this one's cancellation does not end it.
    const acquire = (parents: Hold[]): Promise<Hold> => {
      const list = (): Listing => ({ parents, enclosing: [] });
      return requestGrant(core, { owner: session.newOwner(), claims, wait: resolveWait({ waitMs: 0 }), list, signals: [] });
    };
    return cache.register(acquire) ?? [];
  });
  return pending.length === 0 ? undefined : unlessCancelled(Promise.all(pending), signals);
}

async function unlessCancelled(promise: Promise<unknown>, signals: readonly (AbortSignal | undefined)[]): Promise<void> {
  const deadline = new Deadline(Infinity, signals);
  try {
    await raceAbort(deadline.signal, promise);
  } catch (e) {
    throw deadline.toError(e, "the request", undefined);
  } finally {
    deadline.dispose();
  }
}
