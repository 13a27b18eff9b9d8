/** `client.under`: a block of a grant that another process acquired. */
import { create } from "@bufbuild/protobuf";

import { grantEnded, invalidArgument, LostError } from "../errors.js";
import { RenewRequestSchema } from "../gen/holdfast/v1/lock_pb.js";
import { onAbort } from "../platform/abort.js";
import { asyncDispose } from "../platform/dispose.js";
import { lostReasonFromName } from "../protoconv.js";
import { BorrowedSession } from "../session/borrowed.js";
import { DETACHED } from "../transport/policy.js";
import type { Core } from "./core.js";
import { parseRef, rejectCached } from "./detached.js";
import { HandleImpl } from "./handle.js";
import type { BorrowedGrant, Handle } from "./interfaces.js";
import { checkEagerResult } from "./lazy.js";
import { OwnerImpl } from "./owner.js";
import { retireCached } from "./ownership.js";
import { activeScope, enter, handlesOf, runningBlocks, scopeOf } from "./scope.js";

function refuse(): Promise<never> {
  const hint = "use releaseDetached after under has returned, or acquire a nested lock";
  return Promise.reject(invalidArgument("grant", `a borrowed grant cannot be released or changed: ${hint}`, { hint }));
}

/** Refuses the methods that `BorrowedGrant` omits, for callers that the type checker does not see. */
class BorrowedHandle extends HandleImpl {
  override release = refuse;
  override renew = refuse;
  override upgrade = refuse;
  override downgrade = refuse;
  override convert = refuse;
  override drop = refuse;
  override [asyncDispose] = refuse;
}

/** Renews a grant for the first time. */
async function borrow(core: Core, ref: string, signal: AbortSignal | undefined): Promise<BorrowedSession> {
  const { namespace, callTimeoutMs } = core.config;
  const request = create(RenewRequestSchema, { ...parseRef(ref), namespace });
  try {
    return await core.withTimeout(`renew grant ${ref}`, callTimeoutMs, [signal, core.closing.signal], async (callSignal) => {
      if (!core.clusterCheck.passed) await core.clusterCheck.verify(core.router.seed, callSignal);
      const [response, timing, transport] = await core.router.callWithRetry(
        DETACHED,
        (s, attemptSignal) => s.lock.renew(request, { signal: attemptSignal }),
        callSignal,
      );
      rejectCached(ref, response);
      return new BorrowedSession(request, response, timing, core.sessionContext(transport));
    });
  } catch (e) {
    // Without an upgrade or a parent, the grant's token is its ID.
    throw grantEnded(e) ? new LostError(`grant ${ref}`, request.grantId, lostReasonFromName(e.ended), e.message) : e;
  }
}

export async function under<T>(
  core: Core,
  ref: string,
  signal: AbortSignal | undefined,
  fn: (grant: BorrowedGrant) => T | Promise<T>,
): Promise<T> {
  const session = await borrow(core, ref, signal);
  const { hold } = session;
  const outer = activeScope(core);
  const blocks = runningBlocks(outer);
  const owner = new OwnerImpl(core, {}, [], blocks, outer?.attempt);
  const enclosing = handlesOf(blocks);
  retireCached(enclosing);
  const acquired = { hold, use: undefined, owner, span: undefined, declaration: undefined };
  const handle: Handle = new BorrowedHandle(core, acquired, enclosing);
  owner.restrictTo(handle);
  core.remember(handle.clientRef);
  const unlinks = [
    handle.abortWith(signal),
    handle.abortWith(owner.attempt?.signal),
    onAbort(core.lifetime.signal, () => session.stop()),
  ];
  core.runOutsideScope(() => session.start());
  try {
    handle.signal.throwIfAborted();
    const result = await checkEagerResult(await enter(core, scopeOf(handle, outer), () => fn(handle)));
    // This reveals a recent revocation. If the cluster is unreachable, the deadline decides, as for any handle.
    await session.renew(core.config.callTimeoutMs);
    handle.check();
    return result;
  } finally {
    for (const unlink of unlinks) unlink();
    hold.markReleased();
    session.stop();
  }
}
