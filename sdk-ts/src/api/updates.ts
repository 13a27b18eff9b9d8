/** Changes to a grant that is held: renewals and conversions. */
import { reachedWaitLimit } from "../errors.js";
import { Deadline } from "../platform/abort.js";
import { isDowngrade, isUpgrade } from "../session/downgrade.js";
import { convertOp, metadataOp, renewOp } from "../session/requests.js";
import type { Op } from "../session/state.js";
import type { Mode } from "../types.js";
import type { ConvertOptions, Handle, RenewOptions } from "./interfaces.js";
import { resolveWait } from "./options.js";
import { conversionParents, selfDeadlock } from "./ownership.js";
import { RecallRetry } from "./recall.js";
import { registerInnerUses, type RequestCore } from "./request.js";
import type { LockCore } from "./scope.js";
import { awaitOutcome, lockConversion, throwIfCancelled, waitForCompletion } from "./waiting.js";

/** The part of `Core` that updates use. */
export interface UpdateCore extends LockCore, RequestCore {}

/** Extends the leases of a handle and of the parents whose token it inherited. */
export async function renew(core: UpdateCore, handle: Handle, options: RenewOptions): Promise<void> {
  handle.check();
  handle.use?.grant.retire();
  const { session, tokenSources } = handle.hold;
  // A parent in another session is borrowed, and `under` renews it.
  const leased = tokenSources.filter((parent) => parent.leaseDeadline > 0 && !parent.released && parent.session === session);
  const renewals = [handle.hold, ...leased].map(async (hold) => {
    const op = renewOp(hold, hold === handle.hold ? resolveWait(options) : {});
    if (hold === handle.hold) op.trace = handle.span?.trace;
    session.batcher.submit(op);
    await awaitOutcome(core, session, op, { hasWaitLimit: true, waitMs: 0 }, [options.signal]);
    if (op.error !== undefined && handle.lost === undefined && !hold.released) throw op.error;
  });
  await Promise.all(renewals);
  handle.check();
}

/** Replaces the metadata of a handle's grant (HF-5.7). */
export async function setMetadata(core: UpdateCore, handle: Handle, metadata: string, signal?: AbortSignal): Promise<void> {
  handle.check();
  const { hold } = handle;
  throwIfCancelled([signal], hold.name);
  const op = metadataOp(hold, metadata);
  op.trace = handle.span?.trace;
  hold.session.batcher.submit(op);
  await awaitOutcome(core, hold.session, op, { hasWaitLimit: true, waitMs: 0 }, [signal]);
  if (op.error !== undefined) throw handle.lost ?? op.error;
}

/**
 * Changes the mode of one claim. Conversions of a hold are serialized: each waits for the outcome
 * of the previous one, even if that one was cancelled.
 */
export async function convert(
  core: UpdateCore,
  handle: Handle,
  name: string,
  mode: Mode | "drop",
  options: ConvertOptions,
): Promise<void> {
  handle.check();
  let wait = resolveWait(options);
  const { hold } = handle;
  const { session } = hold;
  handle.use?.grant.retire();
  if (handle.use?.inner) return; // HF-32.14
  let recall: RecallRetry | undefined;
  for (;;) {
    await core.processRef.until(lockConversion(core, hold, name, wait));
    let op: Op;
    try {
      handle.check();
      const target = hold.conversionTarget(name, mode);
      if (target === undefined) {
        hold.unlockConversion();
        return;
      }
      const parents = target === "drop" ? [] : conversionParents(core, handle, { name, mode: target }, options.parent);
      const registering = registerInnerUses(core, parents, [wait.signal]);
      if (registering !== undefined) {
        await registering;
        hold.unlockConversion();
        continue; // the registrations must be listed too
      }
      op = convertOp(hold, name, target, wait, parents);
      op.trace = handle.span?.trace;
      op.previousMode = hold.mode(name) ?? op.previousMode;
      if (mode !== "drop" && mode !== target) op.downgradeTo = mode;
      hold.converting = true;
      hold.reentered = false;
      session.batcher.submit(op);
      if (isDowngrade(op) && !isUpgrade(op)) session.downgrades.begin(hold.id);
    } catch (e) {
      hold.unlockConversion();
      throw e;
    }
    await awaitOutcome(core, session, op, wait, [wait.signal]);
    if (op.downgrade !== undefined) {
      // SIX covers the requested mode, so the call has succeeded even if the downgrade finishes
      // in the background.
      const deadline = new Deadline(core.config.callTimeoutMs, [wait.signal]);
      await core.processRef.until(waitForCompletion(op.downgrade, deadline));
      deadline.dispose();
    }
    if (op.error === undefined || hold.lost !== undefined) {
      handle.check();
      return;
    }
    if (op.error.reason === "SELF_DEADLOCK") throw selfDeadlock(handle.claims, []);
    if (reachedWaitLimit(op.error) && !wait.hasWaitLimit) continue;
    if (!op.recalling) throw op.error;
    recall ??= new RecallRetry(core.platform.clock);
    const again = await core.processRef.until(recall.next(wait, [wait.signal], op.label));
    if (again === undefined) throw op.error;
    wait = again;
  }
}

/**
 * Converts every claim to `mode`. A claim that is already exclusive is still converted while
 * another conversion is pending, because that one may downgrade it.
 */
export async function convertAll(core: UpdateCore, handle: Handle, mode: Mode, options: ConvertOptions): Promise<void> {
  for (const c of handle.claims) {
    const mayRollBack = mode === "exclusive" && handle.hold.conversionLocked;
    if (c.mode !== mode || mayRollBack) await convert(core, handle, c.name, mode, options);
  }
  handle.check();
}
