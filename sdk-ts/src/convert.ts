/** Conversions between protobuf messages and the package's public types. */
import { create } from "@bufbuild/protobuf";
import { type Duration, DurationSchema } from "@bufbuild/protobuf/wkt";

import { HoldfastError, type LostReason, type Reason, SERVER_REASONS } from "./errors.js";
import type * as admin from "./gen/holdfast/v1/admin_pb.js";
import * as cluster from "./gen/holdfast/v1/cluster_pb.js";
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
  GrantInfo,
  HolderInfo,
  LockEvent,
  LockInfo,
  Member,
  Mode,
  SessionInfo,
  Stamp,
  Status,
  WaiterInfo,
} from "./types.js";

const MODES_OUT: Record<Mode, types.Mode> = {
  exclusive: types.Mode.EXCLUSIVE,
  shared: types.Mode.SHARED,
  "intention-shared": types.Mode.INTENTION_SHARED,
  "intention-exclusive": types.Mode.INTENTION_EXCLUSIVE,
  "shared-intention-exclusive": types.Mode.SHARED_INTENTION_EXCLUSIVE,
};
const MODES_IN = new Map(
  Object.entries(MODES_OUT).map(([mode, out]) => [out, mode as Mode] as const),
);

const LOST: Partial<Record<types.EndReason, LostReason>> = {
  [types.EndReason.REVOKED]: "revoked",
  [types.EndReason.DEADLOCK_VICTIM]: "victim",
  [types.EndReason.CLOSED]: "closed",
  [types.EndReason.RELEASED]: "closed",
  [types.EndReason.RESTORED]: "forked",
};

/**
 * Returns the name of an enum value: "" for the unspecified value, and the number for an unknown
 * one.
 */
function nameIn(names: Record<number, string>, value: number): string {
  return value === 0 ? "" : (names[value] ?? String(value));
}

export function outcomeName(outcome: types.Outcome): string {
  return nameIn(types.Outcome, outcome);
}

export function endedName(ended: types.EndReason): string {
  return nameIn(types.EndReason, ended);
}

export function modeOut(mode: Mode): types.Mode {
  return MODES_OUT[mode];
}

export function modeIn(mode: types.Mode): Mode {
  return MODES_IN.get(mode) ?? "exclusive";
}

export function claimsOut(claims: readonly Claim[]): types.Claim[] {
  return claims.map((c) =>
    create(types.ClaimSchema, { name: c.name, mode: MODES_OUT[c.mode] }),
  );
}

export function claimsIn(claims: readonly types.Claim[]): Claim[] {
  return claims.map((c) => ({ name: c.name, mode: modeIn(c.mode) }));
}

/** Rounds up to whole milliseconds so that a very short duration does not become zero. */
export function durationOut(ms: number): Duration {
  const whole = Math.ceil(ms);
  const seconds = Math.trunc(whole / 1000);
  return create(DurationSchema, { seconds: BigInt(seconds), nanos: (whole - seconds * 1000) * 1e6 });
}

export function msIn(d: Duration | undefined): number {
  return d === undefined ? 0 : Number(d.seconds) * 1000 + d.nanos / 1e6;
}

export function deadlockActionOut(action: DeadlockAction): types.DeadlockAction {
  return action === "release-owner"
    ? types.DeadlockAction.RELEASE_OWNER
    : types.DeadlockAction.ABORT_WAIT;
}

/** Maps the server's reason for ending a grant or session to the reason reported on handles. */
export function lostIn(ended: types.EndReason): LostReason {
  return LOST[ended] ?? "expired";
}

/** Like `lostReasonFromProto`, but takes the enum name that `HoldfastError.ended` stores. */
export function lostByName(ended: string): LostReason {
  const value = types.EndReason[ended as keyof typeof types.EndReason] as
    | types.EndReason
    | undefined;
  return lostIn(value ?? types.EndReason.UNSPECIFIED);
}

const KNOWN: ReadonlySet<string> = new Set(SERVER_REASONS);

/** Converts a server error. An unknown reason becomes a non-retryable `INTERNAL` error. */
export function errorIn(e: errors.Error): HoldfastError {
  const name = nameIn(errors.ErrorReason, e.reason);
  const known = KNOWN.has(name);
  const message = name === "INVALID_NAME" && e.hint !== "" ? `${e.message} (hint: ${e.hint})` : e.message;
  const made = new HoldfastError(known ? (name as Reason) : "INTERNAL", message, {
    hint: e.hint,
    field: e.field,
    limit: e.limit,
  });
  made.retryAfterMs = msIn(e.retryAfter);
  made.ended = endedName(e.ended);
  made.leader = e.leader;
  made.final = !known;
  return made;
}

export function stampIn(s: types.Stamp | undefined): Stamp {
  if (s === undefined) return { index: 0n, offset: 0, timeMs: 0 };
  return { index: s.index, offset: s.offset, timeMs: Number(s.timeMs) };
}

const BLOCKER_KINDS: Record<types.BlockerKind, Blocker["kind"]> = {
  [types.BlockerKind.UNSPECIFIED]: "holder",
  [types.BlockerKind.HOLDER]: "holder",
  [types.BlockerKind.TOMBSTONE]: "tombstone",
  [types.BlockerKind.WAITER]: "waiter",
};

export function blockersIn(blockers: readonly types.Blocker[]): Blocker[] {
  return blockers.map((b) => ({
    kind: BLOCKER_KINDS[b.kind],
    name: b.name,
    mode: modeIn(b.mode),
    sessionId: b.sessionId,
    owner: b.owner,
    grantId: b.grantId,
    requestId: b.requestId,
  }));
}

function stepIn(s: types.CycleStep): CycleStep {
  return {
    sessionId: s.sessionId,
    owner: s.owner,
    requestId: s.requestId,
    claim: { name: s.name, mode: modeIn(s.mode) },
  };
}

export function cycleIn(c: types.Cycle | undefined): CycleStep[] {
  return c === undefined ? [] : c.steps.map(stepIn);
}

export function grantIn(g: types.Grant | undefined): GrantInfo {
  return {
    id: g?.id ?? 0n,
    token: g?.token ?? 0n,
    claims: claimsIn(g?.claims ?? []),
    depth: g?.depth ?? 0,
    expiresInMs: msIn(g?.expiresIn),
  };
}

function holderIn(h: lock.Holder): HolderInfo {
  return {
    sessionId: h.sessionId,
    owner: h.owner,
    mode: modeIn(h.mode),
    implied: h.implied,
    grant: grantIn(h.grant),
    parentGrantIds: h.parentGrantIds,
    metadata: h.metadata,
    sessionMetadata: h.sessionMetadata,
    ageMs: msIn(h.age),
  };
}

function waiterIn(w: lock.Waiter): WaiterInfo {
  return {
    sessionId: w.sessionId,
    owner: w.owner,
    requestId: w.requestId,
    mode: modeIn(w.mode),
    claims: claimsIn(w.claims),
    position: w.position,
    priority: w.priority,
    ageMs: msIn(w.age),
    waitLeftMs: msIn(w.waitLeft),
    metadata: w.metadata,
    converts: w.converts,
  };
}

export function lockIn(l: lock.Lock | undefined): LockInfo {
  return {
    name: l?.name ?? "",
    holders: (l?.holders ?? []).map(holderIn),
    holdersTotal: l?.holdersTotal ?? 0,
    waiters: (l?.waiters ?? []).map(waiterIn),
    waitersTotal: l?.waitersTotal ?? 0,
    tombstones: (l?.tombstones ?? []).map((g) => ({
      grantId: g.grantId,
      mode: modeIn(g.mode),
      expiresInMs: msIn(g.expiresIn),
    })),
  };
}

export function sessionIn(s: session.SessionInfo): SessionInfo {
  return {
    id: s.sessionId,
    namespace: s.namespace,
    metadata: s.metadata,
    ttlMs: msIn(s.ttl),
    expiresInMs: msIn(s.expiresIn),
    ageMs: msIn(s.age),
    grants: s.grants,
    waiting: s.waiting,
    implicit: s.implicit,
  };
}

export function eventIn(e: lock.WatchLocksResponse): LockEvent {
  return {
    kind: nameIn(lock.LockEventKind, e.kind),
    claims: claimsIn(e.claims),
    sessionId: e.sessionId,
    owner: e.owner,
    requestId: e.requestId,
    grantId: e.grantId,
    token: e.token,
    parentGrantIds: e.parentGrantIds,
    outcome: outcomeName(e.outcome),
    ended: endedName(e.ended),
    cycle: cycleIn(e.cycle),
    detail: e.detail,
    stamp: stampIn(e.stamp),
    cursor: e.cursor,
  };
}

export function explanationIn(r: lock.ExplainWaitResponse): Explanation {
  return {
    waiting: r.waiting,
    waiter: r.waiter && waiterIn(r.waiter),
    steps: r.steps.map((s) => ({
      distance: s.distance,
      blocker: blockersIn([s.blocker ?? create(types.BlockerSchema)])[0]!,
      ageMs: msIn(s.age),
      sessionMetadata: s.sessionMetadata,
      sessionExpiresInMs: msIn(s.sessionExpiresIn),
      sessionAtRisk: s.sessionAtRisk,
    })),
    stamp: stampIn(r.stamp),
  };
}

const ROLES: Record<cluster.MemberRole, Member["role"]> = {
  [cluster.MemberRole.UNSPECIFIED]: "follower",
  [cluster.MemberRole.LEADER]: "leader",
  [cluster.MemberRole.FOLLOWER]: "follower",
  [cluster.MemberRole.LEARNER]: "learner",
};

export function statusIn(s: cluster.GetStatusResponse): Status {
  return {
    clusterId: s.cluster?.clusterId ?? "",
    epoch: s.cluster?.epoch ?? 0,
    nodeId: s.nodeId,
    leaderId: s.leaderId,
    term: s.term,
    members: s.members.map((m) => ({
      nodeId: m.nodeId,
      peerAddress: m.peerAddress,
      clientUrl: m.clientUrl,
      role: ROLES[m.role],
      reachable: m.reachable,
      appliedIndex: m.appliedIndex,
    })),
    stamp: stampIn(s.stamp),
    stateHash: s.stateHash,
    semanticsVersion: s.semanticsVersion,
    sessions: s.sessions,
    grants: s.grants,
    waiting: s.waiting,
    serverVersion: s.serverVersion,
    uptimeMs: msIn(s.uptime),
    healthy: s.healthy,
  };
}

export function deadlockIn(d: admin.Deadlock): Deadlock {
  return {
    cycle: cycleIn(d.cycle),
    victim: d.victim && stepIn(d.victim),
    stamp: stampIn(d.stamp),
    ageMs: msIn(d.age),
  };
}
