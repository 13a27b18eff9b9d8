/** What the session holds, and the lines of work that hold it. */
import { create } from "@bufbuild/protobuf";

import { bytesMost, Op } from "./op.js";
import {
  claimsIn,
  claimsOut,
  deadlockActionOut,
  durationOut,
  lostByName,
  modeOut,
  stampIn,
} from "./convert.js";
import { invalid, LostError, type LostReason } from "./errors.js";
import {
  AcquireRequestSchema,
  ConvertRequestSchema,
  ReleaseRequestSchema,
  RenewRequestSchema,
} from "./gen/holdfast/v1/lock_pb.js";
import type { Grant, Stamp } from "./gen/holdfast/v1/types_pb.js";
import { Holdings } from "./holdings.js";
import type { Session } from "./session.js";
import { type Claim, covers, type DeadlockAction, label, type Mode } from "./types.js";

/** The server's request size limit. */
const REQUEST_BYTES_MOST = 256 << 10;

/** The holds of one owner within one session. `key` identifies the owner to the server. */
export class Line {
  readonly holds = new Holdings();

  constructor(
    readonly session: Session,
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
    if (best !== undefined) best.uses++;
    return best;
  }
}

/** Callbacks through which a hold notifies its handles. */
export interface HoldWatcher {
  lost(): void;
  atRisk(): void;
  /** The client released the grant on behalf of its handles. */
  released?(): void;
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
  uses = 1;
  /** Number of releases that the server expects. At most `refCount` while the grant is held. */
  depth = 1;
  /** Whether a conversion has been submitted and has no outcome yet. Implies `conversionLocked`. */
  converting = false;
  /** Whether the conversion lock, which serializes this hold's conversions, is taken. */
  busy = false;
  /**
   * Whether the server granted a reentrant acquire since the last conversion started. That acquire
   * may rely on the new mode, so the conversion must not be rolled back.
   */
  reentered = false;
  /** Deadlines in milliseconds of cluster time, or 0 for none. They never decrease. */
  leaseMs = 0;
  maxHoldMs = 0;
  /** The log index up to which a loss event may have been missed, or 0 if none was. */
  untold = 0n;
  /** Whether all handles are released. The release request may still be in flight. */
  gone = false;
  lost: LostError | undefined;
  /** The parent grants whose token this grant inherited. */
  readonly tokenSources: Hold[] = [];
  /** The nested grants that inherited this grant's token. */
  #heirs: Set<Hold> | undefined;
  #loss: AbortController | undefined;
  /** The log position of the response that set `claims`. */
  #claimsAt = stampIn(undefined);
  #converters: (() => void)[] = [];

  constructor(
    op: Op,
    readonly line: Line,
    grant: Grant,
    readonly grantedAt: bigint,
  ) {
    this.id = grant.id;
    this.name = op.label;
    // Start from the request, because the server omits the claims of a grant that has already
    // ended.
    this.claims = op.request.case === "acquire" ? claimsIn(op.request.value.claims) : [];
  }

  get session(): Session {
    return this.line.session;
  }

  /**
   * Merges the grant state from a response. Responses to concurrent batches can arrive out of
   * order, so older values never overwrite newer ones.
   */
  update(grant: Grant | undefined, at: Stamp | undefined): void {
    if (grant === undefined) return;
    if (grant.token > this.token) this.token = grant.token;
    const told = stampIn(at);
    const { index, offset } = this.#claimsAt;
    const older = told.index < index || (told.index === index && told.offset < offset);
    if (grant.claims.length > 0 && !older) {
      this.claims = claimsIn(grant.claims);
      this.#claimsAt = told;
    }
    const d = grant.deadlines;
    if (d !== undefined) {
      this.leaseMs = Math.max(this.leaseMs, Number(d.leaseMs));
      this.maxHoldMs = Math.max(this.maxHoldMs, Number(d.maxHoldMs));
      this.session.raiseDeadline(d);
    }
    if (this.runsOut() > 0 && this.lost === undefined && !this.gone) {
      this.session.timed.put(this);
      const { session } = this;
      if (this.usable() < session.look) session.context.platform.soon(() => session.inspect());
    }
  }

  /** Reports whether every claim is already held in the same or a stronger mode. */
  covers(claims: readonly Claim[]): boolean {
    return claims.every((want) =>
      this.claims.some((have) => have.name === want.name && covers(have.mode, want.mode)),
    );
  }

  /** Returns the mode in which `name` is held, if any. */
  mode(name: string): Mode | undefined {
    return this.claims.find((c) => c.name === name)?.mode;
  }

  /**
   * Returns the mode that a conversion must request from the server, or undefined if the conversion
   * is a downgrade of a grant that other handles still rely on.
   */
  wanted(name: string, mode: Mode | "drop"): Mode | "drop" | undefined {
    const before = this.mode(name);
    if (before === undefined) return mode;
    if (mode === "drop" || covers(before, mode)) return this.uses === 1 ? mode : undefined;
    // S and IX do not cover each other, so a conversion between them goes through SIX.
    return covers(mode, before) ? mode : "shared-intention-exclusive";
  }

  /** Returns the earlier of the lease and maximum hold deadlines in cluster time, or 0 for none. */
  runsOut(): number {
    return Math.min(this.leaseMs, this.maxHoldMs) || Math.max(this.leaseMs, this.maxHoldMs);
  }

  /**
   * Returns the local time at which the hold expires: the earliest of the session, lease and
   * maximum hold deadlines, including inherited ones.
   */
  usable(): number {
    let until = this.#ownDeadline();
    for (const parent of this.tokenSources) if (!parent.gone) until = Math.min(until, parent.#ownDeadline());
    return until;
  }

  #ownDeadline(): number {
    const until = this.session.usable();
    const own = this.runsOut();
    return own > 0 ? Math.min(until, this.session.usable(own)) : until;
  }

  /** Aborted when the grant is lost, but not when it is released. */
  get lossSignal(): AbortSignal {
    this.#loss ??= new AbortController();
    if (this.lost !== undefined) this.#loss.abort(this.lost);
    return this.#loss.signal;
  }

  /** Makes the grant depend on the parents whose token it inherited: it is lost when they are (HF-11.5). */
  inheritFrom(parents: readonly Hold[]): void {
    for (const parent of parents) {
      if (this.lost !== undefined || this.tokenSources.includes(parent)) continue;
      this.tokenSources.push(parent);
      (parent.#heirs ??= new Set()).add(this);
      if (parent.lost !== undefined) this.#loseWithParent(parent.lost);
    }
  }

  /** The server keeps a nested grant after its parent has ended (HF-5.4), so the client releases it. */
  #loseWithParent({ lostReason, detail }: LostError): void {
    this.lose(lostReason, detail);
    for (; this.depth > 0 && this.session.ended === undefined; this.depth--) {
      this.session.batcher.enqueue(releaseOp(this.line, this.id, this.name));
    }
  }

  /** Expires the hold if its deadline has passed (HF-11.2), and returns its loss, if any. */
  check(): LostError | undefined {
    for (const parent of this.tokenSources) parent.#expireIfDue();
    this.#expireIfDue();
    return this.lost;
  }

  #expireIfDue(): void {
    if (this.lost === undefined && !this.gone && this.session.alive()) {
      if (this.#ownDeadline() <= this.session.context.platform.clock()) {
        this.session.forsaken.set(this.id, this);
        this.lose("expired", "lease or maximum hold time expired");
      }
    }
  }

  /** Permanently marks the hold and its dependents as lost, and notifies their handles. */
  lose(reason: LostReason, detail: string): void {
    if (this.lost !== undefined || this.gone) return;
    this.lost = new LostError(this.name, this.token, reason, detail);
    this.forget();
    this.session.context.onLoss(this);
    this.tell("lost");
    this.#loss?.abort(this.lost);
    for (const heir of this.#heirs ?? []) heir.#loseWithParent(this.lost);
  }

  /**
   * Handles a `NOT_HOLDER` response, which often has no end reason. A grant that is still valid
   * locally cannot have expired on the server (HF-2.6), so it must have been revoked.
   */
  hasEnded(ended: string): void {
    const taken = ended === "" && this.check() === undefined;
    this.lose(taken ? "revoked" : lostByName(ended), "");
  }

  /** Notifies the watchers in a microtask, so that user code never runs during a state update. */
  tell(what: "lost" | "atrisk"): void {
    queueMicrotask(() => {
      for (const watcher of [...this.watchers]) {
        if (what === "lost") watcher.lost();
        else if (this.lost === undefined && this.session.atRisk) watcher.atRisk();
      }
    });
  }

  /** Marks every handle as released without calling the server. The caller closes the session. */
  markReleased(): void {
    this.gone = true;
    this.forget();
    for (const watcher of [...this.watchers]) watcher.released?.();
  }

  /** Removes the hold from all indexes and wakes the conversions that wait for it. */
  forget(): void {
    this.session.holds.delete(this.id);
    this.session.timed.delete(this);
    this.line.holds.delete(this);
    for (const parent of this.tokenSources.splice(0)) parent.#heirs?.delete(this);
    this.untold = 0n;
    for (const begin of this.#converters.splice(0)) begin();
  }

  /**
   * Drops one handle's reference and returns the release to send. Returns undefined if the grant is
   * lost, or if the reference came from a local re-entry that the server never counted.
   */
  dropUse(): Op | undefined {
    this.uses--;
    if (this.uses >= this.depth || this.lost !== undefined) return undefined;
    this.depth--;
    if (this.uses === 0) {
      this.gone = true;
      this.forget();
    }
    return releaseOp(this.line, this.id, this.name);
  }

  /**
   * Calls `onLocked` when the caller has the conversion lock or the hold has ended. Waiters are
   * served in FIFO order. Returns a function that cancels the wait.
   */
  queue(begin: () => void): () => void {
    if (!this.busy || this.lost !== undefined || this.gone) {
      this.busy = true;
      begin();
      return () => undefined;
    }
    this.#converters.push(begin);
    return () => {
      const i = this.#converters.indexOf(begin);
      if (i >= 0) this.#converters.splice(i, 1);
    };
  }

  /** Releases the conversion lock and passes it to the next waiter, if any. */
  nextConversion(): void {
    this.converting = false;
    const begin = this.#converters.shift();
    this.busy = begin !== undefined;
    begin?.();
  }
}

/** The acquire options that are sent to the server, with defaults applied. */
export interface Asked {
  readonly waitMs: number;
  readonly priority: number;
  readonly leaseMs: number | undefined;
  readonly maxHoldMs: number | undefined;
  readonly lockDelayMs: number;
  readonly onDeadlock: DeadlockAction;
  readonly metadata: string;
}

export function acquireOp(line: Line | undefined, claims: readonly Claim[], a: Asked, parents: readonly Hold[] = []): Op {
  const value = create(AcquireRequestSchema, {
    claims: claimsOut(claims),
    wait: durationOut(a.waitMs),
    owner: line?.key ?? "",
    priority: a.priority,
    onDeadlock: deadlockActionOut(a.onDeadlock),
    metadata: a.metadata,
    parents: parents.map(({ id }) => ({ grantId: id })),
  });
  if (a.leaseMs !== undefined) value.lease = durationOut(a.leaseMs);
  if (a.maxHoldMs !== undefined) value.maxHold = durationOut(a.maxHoldMs);
  if (a.lockDelayMs !== 0) value.lockDelay = durationOut(a.lockDelayMs);
  const op = new Op({ case: "acquire", value }, label(claims), line);
  // Reject an oversized request locally. A proxy's rejection could look retryable, and the retries
  // would block every operation queued behind it.
  if (bytesMost(op) <= REQUEST_BYTES_MOST) return op;
  throw invalid("claims and metadata", "request is too large", { limit: "256 KiB" });
}

export function releaseOp(line: Line | undefined, grantId: bigint, name: string): Op {
  const value = create(ReleaseRequestSchema, { grantId });
  return new Op({ case: "release", value }, name, line);
}

export function renewOp(hold: Hold): Op {
  const value = create(RenewRequestSchema, { grantId: hold.id });
  return new Op({ case: "renew", value }, hold.name, hold.line, hold);
}

/** Builds a conversion of one claim. The mode `drop` removes the claim. */
export function convertOp(
  hold: Hold,
  name: string,
  mode: Mode | "drop",
  a: Pick<Asked, "waitMs" | "priority" | "onDeadlock">,
  parents: readonly Hold[] = [],
): Op {
  const value = create(ConvertRequestSchema, {
    grantId: hold.id,
    name,
    drop: mode === "drop",
    parents: parents.map(({ id }) => ({ grantId: id })),
    wait: durationOut(a.waitMs),
    priority: a.priority,
    onDeadlock: deadlockActionOut(a.onDeadlock),
  });
  if (mode !== "drop") value.mode = modeOut(mode);
  return new Op({ case: "convert", value }, `${name} to ${mode}`, hold.line, hold);
}
