/** Conversions between protobuf messages and the package's public types. */
import { create } from "@bufbuild/protobuf";
import { type Duration, DurationSchema } from "@bufbuild/protobuf/wkt";

import { HoldfastError, type LostReason, type Reason, SERVER_REASONS } from "./errors.js";
import type * as admin from "./gen/holdfast/v1/admin_pb.js";
import type * as cluster from "./gen/holdfast/v1/cluster_pb.js";
import * as errors from "./gen/holdfast/v1/errors_pb.js";
import * as lock from "./gen/holdfast/v1/lock_pb.js";
import type * as session from "./gen/holdfast/v1/session_pb.js";
import * as types from "./gen/holdfast/v1/types_pb.js";
import type {
  Blocker,
  Claim,
  CycleStep,
  Deadlock,
  DeadlockAction,
  Explanation,
  Freeze,
  GrantInfo,
  HolderInfo,
  LockEvent,
  LockInfo,
  Mode,
  SessionInfo,
  Stamp,
  Status,
  WaiterInfo,
  WaitStep,
} from "./types.js";

const MODES_TO_PROTO: Record<Mode, types.Mode> = {
  exclusive: types.Mode.EXCLUSIVE,
  shared: types.Mode.SHARED,
  "intention-shared": types.Mode.INTENTION_SHARED,
  "intention-exclusive": types.Mode.INTENTION_EXCLUSIVE,
  "shared-intention-exclusive": types.Mode.SHARED_INTENTION_EXCLUSIVE,
};
const MODES_FROM_PROTO = new Map(Object.entries(MODES_TO_PROTO).map(([mode, proto]) => [proto, mode as Mode] as const));

const LOST_REASONS: Partial<Record<types.EndReason, LostReason>> = {
  [types.EndReason.REVOKED]: "revoked",
  [types.EndReason.DEADLOCK_VICTIM]: "victim",
  [types.EndReason.CLOSED]: "closed",
  [types.EndReason.RELEASED]: "closed",
  [types.EndReason.RESTORED]: "forked",
  [types.EndReason.MOVED]: "revoked",
};

/** Returns the name of an enum value: "" for the unspecified value, and the number for an unknown one. */
function enumName(names: Record<number, string>, value: number): string {
  return value === 0 ? "" : (names[value] ?? String(value));
}

export function outcomeName(outcome: types.Outcome): string {
  return enumName(types.Outcome, outcome);
}

export function endReasonName(ended: types.EndReason): string {
  return enumName(types.EndReason, ended);
}

export function modeToProto(mode: Mode): types.Mode {
  return MODES_TO_PROTO[mode];
}

export function modeFromProto(mode: types.Mode): Mode {
  return MODES_FROM_PROTO.get(mode) ?? "exclusive";
}

export function claimsToProto(claims: readonly Claim[]): types.Claim[] {
  return claims.map((c) => create(types.ClaimSchema, { ...c, mode: MODES_TO_PROTO[c.mode], slots: [...(c.slots ?? [])] }));
}

export function claimsFromProto(claims: readonly types.Claim[]): Claim[] {
  return claims.map(({ name, mode, permits, take, numbered, slots }) => ({
    name,
    mode: modeFromProto(mode),
    ...(take > 0 && { permits, take }),
    ...(numbered && { numbered, slots }),
  }));
}

/** Rounds up to whole milliseconds so that a very short duration does not become zero. */
export function durationToProto(ms: number): Duration {
  const wholeMs = Math.ceil(ms);
  const seconds = Math.trunc(wholeMs / 1000);
  return create(DurationSchema, { seconds: BigInt(seconds), nanos: (wholeMs - seconds * 1000) * 1e6 });
}

export function durationFromProto(d: Duration | undefined): number {
  return d === undefined ? 0 : Number(d.seconds) * 1000 + d.nanos / 1e6;
}

export function deadlockActionToProto(action: DeadlockAction): types.DeadlockAction {
  return action === "release-owner" ? types.DeadlockAction.RELEASE_OWNER : types.DeadlockAction.ABORT_WAIT;
}

/** Maps the server's reason for ending a grant or session to the reason reported on handles. */
export function lostReasonFromProto(ended: types.EndReason): LostReason {
  return LOST_REASONS[ended] ?? "expired";
}

/** Like `lostReasonFromProto`, but takes the enum name that `HoldfastError.ended` stores. */
export function lostReasonFromName(ended: string): LostReason {
  const value = types.EndReason[ended as keyof typeof types.EndReason] as types.EndReason | undefined;
  return lostReasonFromProto(value ?? types.EndReason.UNSPECIFIED);
}

const KNOWN_REASONS: ReadonlySet<string> = new Set(SERVER_REASONS);

/** Converts a server error. An unknown reason becomes a non-retryable `INTERNAL` error. */
export function errorFromProto(e: errors.Error): HoldfastError {
  const name = enumName(errors.ErrorReason, e.reason);
  const known = KNOWN_REASONS.has(name);
  const message = name === "INVALID_NAME" && e.hint !== "" ? `${e.message} (hint: ${e.hint})` : e.message;
  const error = new HoldfastError(known ? (name as Reason) : "INTERNAL", message, {
    hint: e.hint,
    field: e.field,
    limit: e.limit,
  });
  error.retryAfterMs = durationFromProto(e.retryAfter);
  error.ended = endReasonName(e.ended);
  error.leader = e.leader;
  if (error.reason === "WRONG_CLUSTER") error.home = e.home;
  error.permanent = !known;
  return error;
}

export function stampFromProto(s: types.Stamp | undefined): Stamp {
  if (s === undefined) return { index: 0n, offset: 0, timeMs: 0 };
  return { index: s.index, offset: s.offset, timeMs: Number(s.timeMs) };
}

const BLOCKER_KINDS: Record<types.BlockerKind, Blocker["kind"]> = {
  [types.BlockerKind.UNSPECIFIED]: "holder",
  [types.BlockerKind.HOLDER]: "holder",
  [types.BlockerKind.TOMBSTONE]: "tombstone",
  [types.BlockerKind.WAITER]: "waiter",
  [types.BlockerKind.FREEZE]: "freeze",
  [types.BlockerKind.GRACE_PERIOD]: "grace_period",
  [types.BlockerKind.DECLARATION]: "declaration",
};

export function blockersFromProto(blockers: readonly types.Blocker[]): Blocker[] {
  return blockers.map((b) => ({
    kind: BLOCKER_KINDS[b.kind],
    name: b.name,
    mode: modeFromProto(b.mode),
    sessionId: b.sessionId,
    owner: b.owner,
    grantId: b.grantId,
    requestId: b.requestId,
    reason: b.reason,
    expiresInMs: durationFromProto(b.expiresIn),
  }));
}

function stepFromProto(s: types.CycleStep): CycleStep {
  return {
    sessionId: s.sessionId,
    owner: s.owner,
    requestId: s.requestId,
    claim: { name: s.name, mode: modeFromProto(s.mode) },
  };
}

export function cycleFromProto(c: types.Cycle | undefined): CycleStep[] {
  return c === undefined ? [] : c.steps.map(stepFromProto);
}

export function grantFromProto(g: types.Grant | undefined): GrantInfo {
  return {
    id: g?.id ?? 0n,
    token: g?.token ?? 0n,
    claims: claimsFromProto(g?.claims ?? []),
    depth: g?.depth ?? 0,
    cached: g?.cached ?? false,
    expiresInMs: durationFromProto(g?.expiresIn),
  };
}

function holderFromProto(h: lock.Holder): HolderInfo {
  return {
    sessionId: h.sessionId,
    owner: h.owner,
    mode: modeFromProto(h.mode),
    implied: h.implied,
    principal: h.principal,
    grant: grantFromProto(h.grant),
    parentGrantIds: h.parentGrantIds,
    metadata: h.metadata,
    sessionMetadata: h.sessionMetadata,
    ageMs: durationFromProto(h.age),
  };
}

function waiterFromProto(w: lock.Waiter): WaiterInfo {
  return {
    sessionId: w.sessionId,
    owner: w.owner,
    requestId: w.requestId,
    mode: modeFromProto(w.mode),
    claims: claimsFromProto(w.claims),
    position: w.position,
    priority: w.priority,
    ageMs: durationFromProto(w.age),
    waitLeftMs: durationFromProto(w.waitLeft),
    metadata: w.metadata,
    converts: w.converts,
    principal: w.principal,
  };
}

export function lockFromProto(l: lock.Lock | undefined): LockInfo {
  return {
    name: l?.name ?? "",
    holders: (l?.holders ?? []).map(holderFromProto),
    holdersTotal: l?.holdersTotal ?? 0,
    waiters: (l?.waiters ?? []).map(waiterFromProto),
    waitersTotal: l?.waitersTotal ?? 0,
    tombstones: (l?.tombstones ?? []).map((g) => ({
      grantId: g.grantId,
      mode: modeFromProto(g.mode),
      expiresInMs: durationFromProto(g.expiresIn),
      minHold: g.minHold,
    })),
    permits: l?.permits ?? 0,
    permitsTaken: l?.permitsTaken ?? 0,
    freeze: l?.freeze && freezeFromProto(l.freeze),
    coveredBy: (l?.coveredBy ?? []).map(waitStepFromProto),
  };
}

export function freezeFromProto({ prefix, reason, principal, age }: types.Freeze): Freeze {
  return { prefix, reason, principal, ageMs: durationFromProto(age) };
}

export function sessionFromProto(s: session.SessionInfo): SessionInfo {
  return {
    id: s.sessionId,
    namespace: s.namespace,
    metadata: s.metadata,
    ttlMs: durationFromProto(s.ttl),
    expiresInMs: durationFromProto(s.expiresIn),
    ageMs: durationFromProto(s.age),
    grants: s.grants,
    waiting: s.waiting,
    implicit: s.implicit,
    principal: s.principal,
  };
}

export function eventFromProto(e: lock.WatchLocksResponse): LockEvent {
  return {
    kind: enumName(lock.LockEventKind, e.kind),
    claims: claimsFromProto(e.claims),
    sessionId: e.sessionId,
    owner: e.owner,
    requestId: e.requestId,
    grantId: e.grantId,
    token: e.token,
    parentGrantIds: e.parentGrantIds,
    cached: e.cached,
    outcome: outcomeName(e.outcome),
    ended: endReasonName(e.ended),
    cycle: cycleFromProto(e.cycle),
    detail: e.detail,
    stamp: stampFromProto(e.stamp),
    cursor: e.cursor,
  };
}

export function explanationFromProto(r: lock.ExplainWaitResponse): Explanation {
  return {
    waiting: r.waiting,
    waiter: r.waiter && waiterFromProto(r.waiter),
    steps: r.steps.map(waitStepFromProto),
    stamp: stampFromProto(r.stamp),
  };
}

function waitStepFromProto(s: lock.WaitStep): WaitStep {
  return {
    distance: s.distance,
    blocker: blockersFromProto([s.blocker ?? create(types.BlockerSchema)])[0]!,
    ageMs: durationFromProto(s.age),
    sessionMetadata: s.sessionMetadata,
    sessionExpiresInMs: durationFromProto(s.sessionExpiresIn),
    sessionAtRisk: s.sessionAtRisk,
  };
}

export function statusFromProto(s: cluster.GetStatusResponse): Status {
  return {
    clusterId: s.cluster?.clusterId ?? "",
    epoch: s.cluster?.epoch ?? 0,
    nodeId: s.nodeId,
    leaderId: s.leaderId,
    term: s.term,
    stamp: stampFromProto(s.stamp),
    stateHash: s.stateHash,
    semanticsVersion: s.semanticsVersion,
    sessions: s.sessions,
    grants: s.grants,
    waiting: s.waiting,
    serverVersion: s.serverVersion,
    uptimeMs: durationFromProto(s.uptime),
    healthy: s.healthy,
    redacted: s.redacted,
    graceRemainingMs: durationFromProto(s.graceRemaining),
  };
}

export function deadlockFromProto(d: admin.Deadlock): Deadlock {
  return {
    cycle: cycleFromProto(d.cycle),
    victim: d.victim && stepFromProto(d.victim),
    stamp: stampFromProto(d.stamp),
    ageMs: durationFromProto(d.age),
  };
}
