/** Builds operations and estimates their encoded size. */
import { create } from "@bufbuild/protobuf";

import { invalidArgument } from "../errors.js";
import { AcquireRequestSchema, ConvertRequestSchema, RenewRequestSchema } from "../gen/holdfast/v1/lock_pb.js";
import { claimsToProto, deadlockActionToProto, durationToProto, modeToProto } from "../protoconv.js";
import { type Claim, type DeadlockAction, formatClaims, type Mode } from "../types.js";
import { type Hold, Op, type OwnerState } from "./state.js";

/** The server's request size limit. */
const MAX_REQUEST_BYTES = 256 << 10;

/** The acquire options that are sent to the server, with defaults applied. */
export interface AcquireParams {
  readonly waitMs: number;
  readonly priority: number;
  readonly leaseMs: number | undefined;
  readonly maxHoldMs: number | undefined;
  readonly minHoldMs?: number | undefined;
  readonly notifyContention?: boolean | undefined;
  /** Set only by the cache (HF-32.8). */
  readonly cached?: boolean | undefined;
  readonly declaration?: { readonly id: string; readonly claims: readonly Claim[] } | undefined;
  readonly lockDelayMs: number;
  readonly onDeadlock: DeadlockAction;
  readonly metadata: string;
}

export function acquireOp(
  owner: OwnerState | undefined,
  claims: readonly Claim[],
  params: AcquireParams,
  parents: readonly Hold[] = [],
  enclosing: readonly Hold[] = [],
): Op {
  const { declaration } = params;
  const value = create(AcquireRequestSchema, {
    claims: claimsToProto(claims),
    wait: durationToProto(params.waitMs),
    owner: owner?.key ?? "",
    priority: params.priority,
    onDeadlock: deadlockActionToProto(params.onDeadlock),
    metadata: params.metadata,
    notifyContention: params.notifyContention ?? false,
    cached: params.cached ?? false,
    ...(declaration && { declaration: { id: declaration.id, claims: claimsToProto(declaration.claims) } }),
    parents: grantRefs(parents, owner),
    enclosing: grantRefs(enclosing, owner),
  });
  if (params.leaseMs !== undefined) value.lease = durationToProto(params.leaseMs);
  if (params.maxHoldMs !== undefined) value.maxHold = durationToProto(params.maxHoldMs);
  if (params.minHoldMs !== undefined) value.minHold = durationToProto(params.minHoldMs);
  if (params.lockDelayMs !== 0) value.lockDelay = durationToProto(params.lockDelayMs);
  return checkSize(new Op({ case: "acquire", value }, formatClaims(claims), owner));
}

/** Only the grants of other sessions are listed with their session, which makes the server require such a parent (HF-5.6). */
function grantRefs(holds: readonly Hold[], owner: OwnerState | undefined): { grantId: bigint; sessionId?: bigint }[] {
  return holds.map(({ id, session }) => ({ grantId: id, ...(session !== owner?.session && { sessionId: session.id }) }));
}

/**
 * Rejects an oversized request locally. A proxy's rejection could look retryable, and the retries would block every
 * operation queued behind it.
 */
function checkSize(op: Op): Op {
  if (maxEncodedSize(op) <= MAX_REQUEST_BYTES) return op;
  throw invalidArgument("claims and metadata", "request is too large", { limit: "256 KiB" });
}

export function renewOp(hold: Hold, { leaseMs, minHoldMs }: Partial<AcquireParams> = {}): Op {
  const value = create(RenewRequestSchema, { grantId: hold.id });
  if (leaseMs !== undefined) value.lease = durationToProto(leaseMs);
  if (minHoldMs !== undefined) value.minHold = durationToProto(minHoldMs);
  return new Op({ case: "renew", value }, hold.name, hold.owner, hold);
}

/** Builds the client's own renewal, which fails if the grant has ended and clears the mark of a cached one (HF-32.3). */
export function confirmOp(hold: Hold): Op {
  const op = renewOp(hold);
  op.internal = true;
  return op;
}

/** Builds a renewal that replaces the grant's metadata (HF-5.7). */
export function metadataOp(hold: Hold, metadata: string): Op {
  const value = create(RenewRequestSchema, { grantId: hold.id, metadata });
  return checkSize(new Op({ case: "renew", value }, hold.name, hold.owner, hold));
}

/** Builds a conversion of one claim. The mode `drop` removes the claim. */
export function convertOp(
  hold: Hold,
  name: string,
  mode: Mode | "drop",
  params: Pick<AcquireParams, "waitMs" | "priority" | "onDeadlock">,
  parents: readonly Hold[] = [],
): Op {
  const value = create(ConvertRequestSchema, {
    grantId: hold.id,
    name,
    drop: mode === "drop",
    parents: grantRefs(parents, hold.owner),
    wait: durationToProto(params.waitMs),
    priority: params.priority,
    onDeadlock: deadlockActionToProto(params.onDeadlock),
  });
  if (mode !== "drop") value.mode = modeToProto(mode);
  return new Op({ case: "convert", value }, `${name} to ${mode}`, hold.owner, hold);
}

/** Upper bound for one encoded `GrantRef`. */
const PARENT_BYTES = 25;
const SLOT_BYTES = 5;

/** Returns an upper bound on the encoded size of an operation, in bytes. */
export function maxEncodedSize(op: Op): number {
  const { request } = op;
  if (request.case === "convert")
    return 128 + maxUtf8Size(request.value.name) + PARENT_BYTES * request.value.parents.length;
  if (request.case === "renew") return 96 + maxUtf8Size(request.value.metadata ?? "");
  if (request.case !== "acquire") return 96;
  const { claims, declaration, metadata, owner, parents, enclosing } = request.value;
  const names = claims
    .concat(declaration?.claims ?? [])
    .reduce((sum, claim) => sum + 24 + maxUtf8Size(claim.name) + (claim.numbered ? SLOT_BYTES * (1 + claim.slots.length) : 0), 0);
  return 192 + names + PARENT_BYTES * (parents.length + enclosing.length) + maxUtf8Size(metadata) + maxUtf8Size(owner);
}

function maxUtf8Size(text: string): number {
  return 3 * text.length;
}
