/** Detached grants, which have an implicit session and are not renewed automatically. */
import { create } from "@bufbuild/protobuf";

import { endedByMove, HoldfastError, invalidArgument, reachedWaitLimit } from "../errors.js";
import {
  type AcquireResponse,
  AcquireResponseSchema,
  ReleaseRequestSchema,
  RenewRequestSchema,
  type RenewResponse,
} from "../gen/holdfast/v1/lock_pb.js";
import { EndReason, Outcome } from "../gen/holdfast/v1/types_pb.js";
import { checkNames } from "../names.js";
import { sleep } from "../platform/abort.js";
import { newNonce } from "../platform/platform.js";
import { durationToProto, endReasonName, grantFromProto } from "../protoconv.js";
import { outcomeError } from "../session/outcome.js";
import { acquireOp } from "../session/requests.js";
import type { Op } from "../session/state.js";
import { Effect } from "../transport/effect.js";
import { DETACHED, WAIT } from "../transport/policy.js";
import { backoff } from "../transport/retry.js";
import type { Claim, DetachedGrant, GrantInfo } from "../types.js";
import type { Core } from "./core.js";
import { checkDuration, type DetachedOptions, requestTimeout, resolveWait } from "./options.js";
import { missingSlots } from "./slots.js";

/**
 * Acquires a detached grant.
 *
 * The server cancels the wait if its connection breaks (HF-4.12). The acquire then rejoins the back
 * of the queue with a new nonce. With a caller-supplied nonce it fails instead, because the server
 * would keep returning the same outcome.
 */
export async function acquire(core: Core, claims: readonly Claim[], options: DetachedOptions): Promise<DetachedGrant> {
  checkNames(claims);
  const wait = resolveWait(options);
  const { clock } = core.platform;
  const waitDeadline = clock() + wait.waitMs;
  let op = acquireOp(undefined, claims, wait);
  if (wait.hasWaitLimit && wait.waitMs > 0) op.waitDeadline = waitDeadline;
  let effect = new Effect();
  const signals = [options.signal, core.closing.signal];
  const granted = core.withTimeout(op.label, requestTimeout(wait, core.config), signals, async (callSignal) => {
    if (!core.clusterCheck.passed) await core.clusterCheck.verify(core.router.seed, callSignal);
    for (let failures = 1; ; failures++) {
      const response = await sendAcquire(core, op, options, effect, callSignal);
      effect = new Effect(); // the response has settled the earlier attempts
      if (response.outcome === Outcome.GRANTED) return grantFromResponse(op, response);
      const error = outcomeError(op, response);
      const interrupted =
        response.outcome === Outcome.CANCELLED ||
        response.ended === EndReason.MOVED ||
        (reachedWaitLimit(error) && !wait.hasWaitLimit);
      if (!interrupted || options.nonce) throw error;
      await sleep(backoff(failures), callSignal);
      if (!wait.hasWaitLimit) continue;
      const waitMs = waitDeadline - clock();
      // The server has not said that the lock is held.
      if (waitMs <= 0) throw new HoldfastError("UNAVAILABLE", `${op.label}: the wait was interrupted, and its limit has passed`);
      op = acquireOp(undefined, claims, { ...wait, waitMs });
      op.waitDeadline = waitDeadline;
    }
  });
  const grant = await granted.catch((e: unknown) => Promise.reject(effect.toError(e)));
  const unnumbered = missingSlots(claims, grant.claims);
  if (unnumbered === undefined) return grant;
  await release(core, grant.ref).catch(() => undefined); // the grant otherwise expires
  throw unnumbered;
}

/** Sends one logical acquire. Transport retries reuse its nonce. */
async function sendAcquire(
  core: Core,
  op: Op,
  options: DetachedOptions,
  effect: Effect,
  callSignal: AbortSignal,
): Promise<AcquireResponse> {
  if (op.request.case !== "acquire") throw new TypeError(op.label);
  const request = op.request.value;
  request.namespace = core.config.namespace;
  request.nonce = options.nonce || newNonce();
  // With the caller's nonce, another process must be able to send the same request (HF-11.19).
  if (!options.nonce) request.metadata ||= core.metadata;
  const ttlMs = checkDuration("ttlMs", options.ttlMs);
  if (ttlMs !== undefined) request.ttl = durationToProto(ttlMs);
  try {
    let attempts = 0;
    const call = effect.track((s, signal) => {
      attempts++;
      // Backoffs count against the wait limit, unless a nonce has to identify the same request (HF-7.1).
      if (attempts > 1 && op.waitDeadline < Infinity && !options.nonce && !effect.possible) {
        request.wait = durationToProto(Math.max(1, op.waitDeadline - core.platform.clock()));
      }
      return s.lock.acquire(request, { signal });
    });
    const [response] = await core.router.callWithRetry(WAIT, call, callSignal);
    return response;
  } catch (e) {
    if (!endedByMove(e) || options.nonce) throw e;
    return create(AcquireResponseSchema, { outcome: Outcome.SESSION_ENDED, ended: EndReason.MOVED });
  }
}

function grantFromResponse(op: Op, response: AcquireResponse): DetachedGrant {
  if (response.ended !== EndReason.UNSPECIFIED) {
    const message = `${op.label}: the grant for this nonce has already ended`;
    const e = new HoldfastError("NOT_HOLDER", message, { hint: "acquire with a new nonce" });
    e.ended = endReasonName(response.ended);
    throw e;
  }
  return withSession(grantFromProto(response.grant), response.sessionId);
}

function withSession(grant: GrantInfo, sessionId: bigint): DetachedGrant {
  return { ...grant, sessionId, ref: `${grant.id}-${sessionId}` };
}

/** Splits a grant reference into its grant ID and session ID. */
export function parseRef(ref: string): { grantId: bigint; sessionId: bigint } {
  const [grantId, sessionId] = /^\s*([1-9]\d*)-([1-9]\d*)\s*$/.exec(ref)?.slice(1).map(BigInt) ?? [];
  if (grantId && sessionId && (grantId | sessionId) < 2n ** 63n) return { grantId, sessionId };
  throw new HoldfastError("INVALID_ARGUMENT", `ref: "${ref}" is not of the form GRANT-SESSION`, {
    field: "ref",
    limit: "GRANT-SESSION",
    hint: "a grant ID alone is not enough; use the reference of the handle or detached grant",
  });
}

/** Restarts the TTL of a detached grant. */
export async function renew(core: Core, ref: string): Promise<DetachedGrant> {
  const { namespace } = core.config;
  const request = create(RenewRequestSchema, { ...parseRef(ref), namespace });
  const effect = new Effect();
  const call = effect.track((s, signal) => s.lock.renew(request, { signal }));
  let response: RenewResponse;
  try {
    response = await core.call(`renew grant ${ref}`, DETACHED, call);
  } catch (e) {
    throw effect.toError(e);
  }
  rejectCached(ref, response);
  return withSession(grantFromProto(response.grant), request.sessionId);
}

/** Throws if the renewal of `ref` shows a grant that its holder may have reused (HF-32.18). */
export function rejectCached(ref: string, { wasCached }: RenewResponse): void {
  if (!wasCached) return;
  const hint = "acquire that lock without the cached option, if it has to be used by its reference";
  throw invalidArgument("ref", `grant ${ref} is cached, so its reference may name an earlier use: ${hint}`, { hint });
}

/** Releases a detached grant and returns its remaining depth. Retries are deduplicated (HF-11.7). */
export async function release(core: Core, ref: string): Promise<number> {
  // No client numbers the requests of an implicit session, so a large random ID avoids collisions.
  const request = create(ReleaseRequestSchema, {
    ...parseRef(ref),
    namespace: core.config.namespace,
    requestId: randomRequestId(),
    refuseCached: true,
  });
  const effect = new Effect();
  const call = effect.track((s, signal) => s.lock.release(request, { signal }));
  try {
    return (await core.call(`release grant ${ref}`, DETACHED, call, undefined, core.releaseTimeoutMs)).depth;
  } catch (e) {
    if (effect.removed(e)) return 0;
    throw effect.toError(e);
  }
}

function randomRequestId(): bigint {
  const [random] = crypto.getRandomValues(new BigUint64Array(1));
  return 2n ** 61n + (random! >> 3n); // in [2^61, 2^62)
}
