/**
 * The data structures that the session's components share: operations, holds and owners.
 *
 * This module imports none of those components. A hold reaches its session through `SessionView`.
 */
import { create } from "@bufbuild/protobuf";

import { type HoldfastError, LostError, type LostReason } from "../errors.js";
import {
  CancelRequestSchema,
  type Operation,
  OperationSchema,
  ReleaseRequestSchema,
} from "../gen/holdfast/v1/lock_pb.js";
import { type Blocker, type Deadlines, type Grant, ReleaseCause, type ReleaseNotice, type Stamp } from "../gen/holdfast/v1/types_pb.js";
import type { Logger } from "../logger.js";
import { earlier, mergeNotice, type Notice } from "../notice.js";
import type { Platform } from "../platform/platform.js";
import { real } from "../platform/timers.js";
import { claimsFromProto, lostReasonFromName, stampFromProto } from "../protoconv.js";
import type { TraceContext } from "../telemetry.js";
import type { Transport } from "../transport/transport.js";
import { type Claim, covers, formatClaims, type Mode } from "../types.js";
import { type ExpiryHeap, NameIndex } from "./hold_index.js";
import type { HoldCache, HoldWatcher } from "./watchers.js";

/** The dependencies and settings that the client passes to a session. */
export interface SessionContext {
  readonly platform: Platform;
  readonly transport: Pick<Transport, "callOnce" | "callWithRetry" | "stream" | "moveEventStream" | "lastError" | "throttle">;
  readonly log: Logger;
  readonly namespace: string;
  readonly ttlMs: number;
  readonly marginMs: number;
  onLoss(hold: Hold): void;
}

/** The part of a session that holds and their handles use. `Session` documents the members. */
export interface SessionView {
  readonly id: bigint;
  readonly context: SessionContext;
  readonly ended: HoldfastError | undefined;
  readonly atRisk: boolean;
  readonly nextCheckAt: number;
  readonly holds: Map<bigint, Hold>;
  readonly pendingReleases: Map<bigint, Hold>;
  readonly expiries: ExpiryHeap<Hold>;
  readonly batcher: { submit(op: Op): void; enqueue(op: Op): void; abandon(op: Op): void };
  readonly downgrades: { begin(grantId: bigint): void };
  newOwner(): OwnerState;
  alive(): boolean;
  atRiskAt(now: number): boolean;
  validUntil(deadlineMs?: number): number;
  extendDeadline(deadlines: Deadlines): void;
  monitorDeadlines(): void;
}

/** A request that can be sent in a batch. */
export type OpRequest = Exclude<Operation["operation"], { case: undefined }>;

/**
 * One operation and its progress. The request must not change once it may have been applied, because
 * retries are deduplicated by its ID.
 */
export class Op {
  /** Set if the operation is sampled. */
  trace: TraceContext | undefined;
  /** For a cancel, the operation to cancel. */
  target: Op | undefined;
  /** For a conversion, the mode to restore on rollback. */
  previousMode: Mode = "exclusive";
  /** For a conversion between S and IX, which first upgrades to SIX, the requested mode (HF-11.5). */
  downgradeTo: Mode | undefined;
  /** The conversion from SIX to `downgradeTo`, once it has started. */
  downgrade: Op | undefined;

  /** The request ID, or 0 until the first send. Always 0 for a cancel, which uses its target's ID. */
  id = 0;
  /** Set after a whole batch is rejected, to isolate the operation that caused the rejection. */
  sendAlone = false;
  /** Whether to send the operation without acquires, which could get its batch throttled. */
  isolated = false;
  /** Whether an attempt had an unknown outcome. */
  uncertain = false;
  /** Whether the operation is backing off, and none of its attempts was applied. */
  parked = false;
  /** For an acquire, a local time before its first attempt. */
  submittedAt = 0;
  /** For an acquire with a positive wait limit, the local time at which that expires. */
  waitDeadline = Infinity;
  /** Whether the operation is in one of the batcher's send queues. */
  enqueued = false;
  /** Whether the server has responded with `QUEUED`. */
  waiting = false;
  /** The log index of the last `QUEUED` response. */
  queuedIndex = 0n;
  /** Whether the caller has stopped waiting for the result. */
  abandoned = false;
  /** Whether the session issued the operation itself. It is then retried even if its call is rejected. */
  internal = false;
  /** Whether this conversion passes the conversion lock to a follow-up downgrade. */
  keepsConversionLock = false;
  /** Set if an acquire's grant was unusable. The caller retries when this promise resolves. */
  retryAfter: Promise<void> | undefined;
  /** Whether it was suspended only because of cached grants, which the server is recalling (HF-32.4). */
  recalling = false;
  done = false;
  error: HoldfastError | undefined;
  /** The error of the last attempt to send the operation. */
  lastFailure: HoldfastError | undefined;
  /** Number of throttled or rejected attempts, which sets the operation's own backoff. */
  rejections = 0;
  /** Number of `STALE_REQUEST` responses. */
  staleResponses = 0;
  /** The last reported queue position and blockers. */
  position = 0;
  blockers: readonly Blocker[] = [];
  blockersTotal = 0;
  /** Wakes the caller when a result or an error is available. */
  onDone: (() => void) | undefined;
  /** Informs the cache of the final result, whether or not a caller is waiting. */
  onFinish: (() => void) | undefined;

  constructor(
    readonly request: OpRequest,
    /** Describes the operation in error messages. */
    readonly label: string,
    readonly owner: OwnerState | undefined,
    /** The hold to convert or renew. For an acquire, it is set when the lock is granted. */
    public hold?: Hold,
  ) {}

  static cancel(target: Op): Op {
    const op = new Op({ case: "cancel", value: create(CancelRequestSchema) }, target.label, target.owner);
    op.target = target;
    op.trace = target.trace;
    return op;
  }

  /** An open circuit breaker must not block releases, cancels or renewals (HF-11.8). */
  get bypassesBreaker(): boolean {
    return this.request.case !== "acquire" && this.request.case !== "convert";
  }

  /** Whether giving up on the operation could leak a grant or a queue entry. */
  get mandatory(): boolean {
    return this.request.case === "release" || this.request.case === "cancel" || this.internal;
  }

  get needsId(): boolean {
    return this.id === 0 && this.request.case !== "cancel";
  }

  assignId(id: number): void {
    this.id = id;
    this.request.value.requestId = BigInt(id);
  }

  toProto(): Operation {
    if (this.target !== undefined) this.request.value.requestId = BigInt(this.target.id);
    return create(OperationSchema, { operation: this.request, ...this.trace });
  }
}

/** Builds a release. If the application never received the grant, `unused` waives its minimum hold (HF-11.26). */
export function releaseOp(owner: OwnerState | undefined, grantId: bigint, name: string, unused = false): Op {
  const value = create(ReleaseRequestSchema, { grantId, waiveMinHold: unused });
  return new Op({ case: "release", value }, name, owner);
}

/** The holds of one owner within one session. `key` identifies the owner to the server. */
export class OwnerState {
  readonly holds = new NameIndex<Hold>();

  constructor(
    readonly session: SessionView,
    readonly key: string,
  ) {}

  /**
   * Re-enters the oldest valid grant that covers `claims`, without contacting the server. Grants
   * that are being converted are skipped, because their current mode is unknown.
   */
  reenter(claims: readonly Claim[]): Hold | undefined {
    let best: Hold | undefined;
    for (const hold of this.holds.candidates(claims)) {
      if (hold.converting || !hold.covers(claims) || hold.check() !== undefined) continue;
      if (best === undefined || hold.id < best.id) best = hold;
    }
    if (best !== undefined) best.refCount++;
    return best;
  }
}

/** The client-side state of one grant. Reentrant acquires create more handles for the same hold. */
export class Hold {
  readonly id: bigint;
  /** The originally claimed names, formatted for messages. */
  readonly name: string;
  readonly watchers = new Set<HoldWatcher>();
  token = 0n;
  claims: readonly Claim[];
  /** Number of unreleased handles. */
  refCount = 1;
  /** Number of releases that the server expects. At most `refCount` while the grant is held. */
  depth = 1;
  /** Whether a conversion has been submitted and has no outcome yet. Implies `conversionLocked`. */
  converting = false;
  /** Whether the conversion lock, which serializes this hold's conversions, is taken. */
  conversionLocked = false;
  /**
   * Whether the server granted a reentrant acquire since the last conversion started. That acquire
   * may rely on the new mode, so the conversion must not be rolled back.
   */
  reentered = false;
  /** Deadlines in milliseconds of cluster time, or 0 for none. They never decrease. */
  leaseDeadline = 0;
  maxHoldDeadline = 0;
  /** The most urgent release request so far. */
  notice: Notice | undefined;
  /** Whether the grant was marked as cached when it arrived (HF-32.1). */
  readonly cached: boolean;
  /** Whether it may still have that mark, which a renewal or conversion clears. */
  marked: boolean;
  /** Whether any release request has arrived, even one that `notice` omits. */
  recalled = false;
  cache: HoldCache | undefined;
  /** A local time before its request was first sent. */
  readonly requestedAt: number;
  /** Whether its request was queued. */
  readonly waited: boolean;
  /** Whether the application may have worked under the grant. */
  used: boolean;
  /** The log index up to which a loss event may have been missed, or 0 if none was. */
  unverifiedIndex = 0n;
  /** Whether all handles are released. The release request may still be in flight. */
  released = false;
  lost: LostError | undefined;
  /** The parent grants whose token this grant inherited. */
  readonly tokenSources: Hold[] = [];
  /** The nested grants that inherited this grant's token. */
  #dependents: Set<Hold> | undefined;
  #lossController: AbortController | undefined;
  /** The log position of the response that set `claims`. */
  #claimsStamp = stampFromProto(undefined);
  #conversionWaiters: (() => void)[] = [];

  /** `op` is undefined for a grant that another process acquired. */
  constructor(
    op: Op | undefined,
    readonly owner: OwnerState,
    grant: Grant,
    readonly grantIndex: bigint,
  ) {
    this.id = grant.id;
    this.name = op?.label ?? formatClaims(claimsFromProto(grant.claims));
    this.used = grant.depth > 1;
    this.cached = this.marked = op !== undefined && grant.cached;
    this.requestedAt = op?.submittedAt ?? 0;
    this.waited = op?.waiting ?? false;
    // Start from the request, because the server omits the claims of a grant that has already
    // ended. The request's slots are only preferences.
    const requested = op?.request.case === "acquire" ? claimsFromProto(op.request.value.claims) : [];
    this.claims = requested.map((claim) => (claim.numbered ? { ...claim, slots: [] } : claim));
  }

  get session(): SessionView {
    return this.owner.session;
  }

  /**
   * Merges the grant state from a response. Responses to concurrent batches can arrive out of
   * order, so older values never overwrite newer ones.
   */
  update(grant: Grant | undefined, stamp: Stamp | undefined): void {
    if (grant === undefined) return;
    if (grant.token > this.token) this.token = grant.token;
    this.marked &&= grant.cached;
    const position = stampFromProto(stamp);
    const { index, offset } = this.#claimsStamp;
    const older = position.index < index || (position.index === index && position.offset < offset);
    if (grant.claims.length > 0 && !older) {
      this.claims = claimsFromProto(grant.claims);
      this.#claimsStamp = position;
    }
    const deadlines = grant.deadlines;
    if (deadlines !== undefined) {
      this.leaseDeadline = Math.max(this.leaseDeadline, Number(deadlines.leaseMs));
      this.maxHoldDeadline = Math.max(this.maxHoldDeadline, Number(deadlines.maxHoldMs));
      this.session.extendDeadline(deadlines);
    }
    this.requestRelease(grant.releaseRequested);
    this.#scheduleExpiry();
  }

  /** Records a release request, which may be a duplicate or out of order, and notifies the handles. */
  requestRelease(notice: ReleaseNotice | undefined): void {
    if (notice === undefined) return;
    this.recalled = true;
    this.cache?.recalled();
    if (this.cached && notice.cause !== ReleaseCause.OPERATOR) return; // contention concerns only the cache (HF-32.9)
    this.notice = mergeNotice(this.notice, notice);
    this.#scheduleExpiry();
    for (const watcher of this.watchers) watcher.releaseRequested?.();
  }

  #scheduleExpiry(): void {
    if (this.expiresAt() > 0 && this.lost === undefined && !this.released) {
      this.session.expiries.upsert(this);
      const { session } = this;
      if (this.validUntil() < session.nextCheckAt) session.context.platform.defer(() => session.monitorDeadlines());
    }
  }

  /** Reports whether every claim is already held in the same or a stronger mode. Permits never count (HF-11.25). */
  covers(claims: readonly Claim[]): boolean {
    if (claims.some((want) => want.take !== undefined || want.permits !== undefined)) return false;
    return claims.every((want) => this.claims.some((have) => have.name === want.name && covers(have.mode, want.mode)));
  }

  /** Returns the mode in which `name` is held, if any. */
  mode(name: string): Mode | undefined {
    return this.claims.find((c) => c.name === name)?.mode;
  }

  /**
   * Returns the mode that a conversion must request from the server, or undefined if the conversion
   * is a downgrade of a grant that other handles still rely on.
   */
  conversionTarget(name: string, mode: Mode | "drop"): Mode | "drop" | undefined {
    const current = this.mode(name);
    if (current === undefined) return mode;
    if (mode === "drop" || covers(current, mode)) return this.refCount === 1 ? mode : undefined;
    // S and IX do not cover each other, so a conversion between them goes through SIX.
    return covers(mode, current) ? mode : "shared-intention-exclusive";
  }

  /** Returns the earliest of the lease, maximum hold and revocation deadlines in cluster time, or 0 for none. */
  expiresAt(): number {
    return earlier(earlier(this.leaseDeadline, this.maxHoldDeadline), this.notice?.deadline ?? 0);
  }

  /**
   * Returns the local time at which the hold expires: the earliest of the session, lease and
   * maximum hold deadlines, including inherited ones.
   */
  validUntil(): number {
    let until = this.#ownDeadline();
    for (const parent of this.tokenSources) if (!parent.released) until = Math.min(until, parent.#ownDeadline());
    return until;
  }

  #ownDeadline(): number {
    const until = this.session.validUntil();
    const expiresAt = this.expiresAt();
    return expiresAt > 0 ? Math.min(until, this.session.validUntil(expiresAt)) : until;
  }

  /** Aborted when the grant is lost, but not when it is released. */
  get lossSignal(): AbortSignal {
    this.#lossController ??= new AbortController();
    if (this.lost !== undefined) this.#lossController.abort(this.lost);
    return this.#lossController.signal;
  }

  /** Makes the grant depend on the parents whose token it inherited: it is lost when they are (HF-11.5). */
  inheritFrom(parents: readonly Hold[]): void {
    for (const parent of parents) {
      if (this.lost !== undefined || this.tokenSources.includes(parent)) continue;
      this.tokenSources.push(parent);
      (parent.#dependents ??= new Set()).add(this);
      if (parent.lost !== undefined) this.#loseWithParent(parent.lost);
    }
  }

  /** The server keeps a nested grant after its parent has ended (HF-5.4), so the client releases it. */
  #loseWithParent({ lostReason, detail }: LostError): void {
    this.markLost(lostReason, detail);
    for (; this.depth > 0 && this.session.ended === undefined; this.depth--) {
      this.session.batcher.enqueue(releaseOp(this.owner, this.id, this.name));
    }
  }

  /** Expires the hold if its deadline has passed (HF-11.2), and returns its loss, if any. */
  check(): LostError | undefined {
    for (const parent of this.tokenSources) parent.#expireIfDue();
    this.#expireIfDue();
    return this.lost;
  }

  #expireIfDue(): void {
    if (this.lost === undefined && !this.released && this.session.alive()) {
      if (this.#ownDeadline() <= this.session.context.platform.clock()) {
        this.session.pendingReleases.set(this.id, this);
        if (this.notice?.deadline === this.expiresAt()) this.markLost("revoked", this.notice.reason);
        else this.markLost("expired", "lease or maximum hold time expired");
      }
    }
  }

  /** Permanently marks the hold and its dependents as lost, and notifies their handles. */
  markLost(reason: LostReason, detail: string): void {
    if (this.lost !== undefined || this.released) return;
    this.lost = new LostError(this.name, this.token, reason, detail);
    this.unregister();
    if (!this.cache?.idle) this.session.context.onLoss(this);
    this.#leaveCache();
    this.notify("lost");
    this.#lossController?.abort(this.lost);
    for (const dependent of this.#dependents ?? []) dependent.#loseWithParent(this.lost);
  }

  /**
   * Handles a `NOT_HOLDER` response, which often has no end reason. A grant that is still valid
   * locally cannot have expired on the server (HF-2.6), so it must have been revoked.
   */
  markEndedByServer(ended: string, detail = ""): void {
    const revoked = ended === "" && this.check() === undefined;
    this.markLost(revoked ? "revoked" : lostReasonFromName(ended), detail);
  }

  /** Notifies the watchers in a microtask, so that user code never runs during a state update. */
  notify(event: "lost" | "atrisk"): void {
    real.queueMicrotask(() => {
      for (const watcher of [...this.watchers]) {
        if (event === "lost") watcher.lost();
        else if (this.lost === undefined && this.session.atRisk) watcher.atRisk();
      }
    });
  }

  /** Marks every handle as released without calling the server. The caller closes the session. */
  markReleased(): void {
    this.released = true;
    this.unregister();
    this.#leaveCache();
    for (const watcher of [...this.watchers]) watcher.released?.();
  }

  #leaveCache(): void {
    const { cache } = this;
    this.cache = undefined;
    cache?.ended();
  }

  /** Removes the hold from all indexes and wakes the conversions that wait for it. */
  unregister(): void {
    this.session.holds.delete(this.id);
    this.session.expiries.delete(this);
    this.owner.holds.delete(this);
    for (const parent of this.tokenSources.splice(0)) parent.#dependents?.delete(this);
    this.unverifiedIndex = 0n;
    for (const onLocked of this.#conversionWaiters.splice(0)) onLocked();
  }

  /**
   * Drops one handle's reference and returns the release to send. Returns undefined if the grant is
   * lost, or if the reference came from a local re-entry that the server never counted.
   */
  releaseRef(): Op | undefined {
    this.refCount--;
    if (this.refCount >= this.depth || this.lost !== undefined) return undefined;
    this.depth--;
    const op = releaseOp(this.owner, this.id, this.name, !this.used);
    if (this.refCount === 0) {
      this.released = true;
      this.unregister();
      if (this.cache !== undefined) op.onFinish = () => this.#leaveCache();
    }
    return op;
  }

  /**
   * Calls `onLocked` when the caller has the conversion lock or the hold has ended. Waiters are
   * served in FIFO order. Returns a function that cancels the wait.
   */
  lockConversion(onLocked: () => void): () => void {
    if (!this.conversionLocked || this.lost !== undefined || this.released) {
      this.conversionLocked = true;
      onLocked();
      return () => undefined;
    }
    this.#conversionWaiters.push(onLocked);
    return () => {
      const i = this.#conversionWaiters.indexOf(onLocked);
      if (i >= 0) this.#conversionWaiters.splice(i, 1);
    };
  }

  /** Releases the conversion lock and passes it to the next waiter, if any. */
  unlockConversion(): void {
    this.converting = false;
    const onLocked = this.#conversionWaiters.shift();
    this.conversionLocked = onLocked !== undefined;
    onLocked?.();
  }
}
