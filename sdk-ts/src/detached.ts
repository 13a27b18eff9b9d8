/** Detached grants, which have an implicit session and are not renewed automatically. */
import { create } from "@bufbuild/protobuf";

import { durationOut, endedName, grantIn } from "./convert.js";
import type { Core } from "./core.js";
import { HoldfastError } from "./errors.js";
import {
  type AcquireResponse,
  ReleaseRequestSchema,
  RenewRequestSchema,
} from "./gen/holdfast/v1/lock_pb.js";
import { EndReason, Outcome } from "./gen/holdfast/v1/types_pb.js";
import { acquireOp } from "./hold.js";
import type { Op } from "./op.js";
import { type DetachedOptions, patienceOf, time, waitOf } from "./options.js";
import { refusal } from "./outcome.js";
import { nonce } from "./platform.js";
import { backoff, sleep } from "./retry.js";
import { DETACHED, WAIT } from "./transport.js";
import type { Claim, DetachedGrant, GrantInfo } from "./types.js";

/**
 * Acquires a detached grant.
 *
 * The server cancels the wait if its connection breaks (HF-4.12). The acquire then rejoins the back
 * of the queue with a new nonce. With a caller-supplied nonce it fails instead, because the server
 * would keep returning the same outcome.
 */
export async function acquire(
  core: Core,
  claims: readonly Claim[],
  o: DetachedOptions,
): Promise<DetachedGrant> {
  const wait = waitOf(o);
  const { clock } = core.platform;
  const until = clock() + wait.waitMs;
  let op = acquireOp(undefined, claims, wait);
  return await core.limited(op.label, patienceOf(wait, core.config), o.signal, async (cut) => {
    if (!core.clusterCheck.passed) await core.clusterCheck.verify(cut);
    for (let failures = 1; ; failures++) {
      const answer = await ask(core, op, o, cut);
      if (answer.outcome === Outcome.GRANTED) return granted(op, answer);
      const broken =
        answer.outcome === Outcome.CANCELLED ||
        (answer.outcome === Outcome.WAIT_LIMIT_REACHED && !wait.limited);
      if (!broken || o.nonce) throw refusal(op, answer);
      await sleep(backoff(failures), cut);
      if (!wait.limited) continue;
      const waitMs = until - clock();
      if (waitMs <= 0) throw refusal(op, { ...answer, outcome: Outcome.WAIT_LIMIT_REACHED });
      op = acquireOp(undefined, claims, { ...wait, waitMs });
    }
  });
}

/** Sends one logical acquire. Transport retries reuse its nonce. */
async function ask(
  core: Core,
  op: Op,
  o: DetachedOptions,
  cut: AbortSignal,
): Promise<AcquireResponse> {
  if (op.request.case !== "acquire") throw new TypeError(op.label);
  const request = op.request.value;
  request.namespace = core.config.namespace;
  request.nonce = o.nonce || nonce();
  const ttlMs = time("ttlMs", o.ttlMs);
  if (ttlMs !== undefined) request.ttl = durationOut(ttlMs);
  const [answer] = await core.transport.retrying(
    WAIT,
    (s, signal) => s.lock.acquire(request, { signal }),
    cut,
  );
  return answer;
}

function granted(op: Op, answer: AcquireResponse): DetachedGrant {
  if (answer.ended !== EndReason.UNSPECIFIED) {
    const message = `${op.label}: the grant for this nonce has already ended`;
    const e = new HoldfastError("NOT_HOLDER", message, { hint: "acquire with a new nonce" });
    e.ended = endedName(answer.ended);
    throw e;
  }
  return withSession(grantIn(answer.grant), answer.sessionId);
}

function withSession(grant: GrantInfo, sessionId: bigint): DetachedGrant {
  return { ...grant, sessionId, ref: `${grant.id}-${sessionId}` };
}

/** Splits a grant reference into its grant ID and session ID. */
export function parseRef(ref: string): { grantId: bigint; sessionId: bigint } {
  const [grantId, sessionId] = /^[1-9]\d*-[1-9]\d*$/.test(ref) ? ref.split("-").map(BigInt) : [];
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
  const answer = await core.call(`renew grant ${ref}`, DETACHED, (s, signal) =>
    s.lock.renew(request, { signal }),
  );
  return withSession(grantIn(answer.grant), request.sessionId);
}

/**
 * Releases a detached grant and returns its remaining depth. Retries are deduplicated, and a retry
 * that finds the grant already ended succeeds.
 */
export async function release(core: Core, ref: string): Promise<number> {
  // No client numbers the requests of an implicit session, so a large random ID avoids collisions.
  const request = create(ReleaseRequestSchema, {
    ...parseRef(ref),
    namespace: core.config.namespace,
    requestId: largeId(),
  });
  let attempts = 0;
  try {
    const answer = await core.call(
      `release grant ${ref}`,
      DETACHED,
      (s, signal) => {
        attempts++;
        return s.lock.release(request, { signal });
      },
      undefined,
      core.releaseTimeoutMs,
    );
    return answer.depth;
  } catch (e) {
    if (attempts > 1 && HoldfastError.is(e, "NOT_HOLDER", "SESSION_EXPIRED")) return 0;
    throw e;
  }
}

function largeId(): bigint {
  const [random] = crypto.getRandomValues(new BigUint64Array(1));
  return 2n ** 61n + (random! >> 3n); // in [2^61, 2^62)
}
