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

/** The most that a node takes in one call. */
const REQUEST_BYTES_MOST = 256 << 10;

/** One line of work within a session. It never waits for itself. */
export class Line {
  readonly holds = new Holdings();

  constructor(
    readonly session: Session,
    readonly key: string,
  ) {}

  /**
   * Count one more use of a grant that covers the claims, if there is one to be relied on. A grant
   * that is being converted is left to the server to judge.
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

/** What a hold tells those who use it. */
export interface HoldWatcher {
  lost(): void;
  atRisk(): void;
  /** The client released the grant on behalf of its handles. */
  released?(): void;
}

/**
 * One grant of the session. Several handles may share it: an owner that acquires what it holds gets
 * another handle of the same hold.
 */
export class Hold {
  readonly id: bigint;
  /** Of its claims when it was granted, for messages. */
  readonly name: string;
  readonly watchers = new Set<HoldWatcher>();
  token = 0n;
  claims: readonly Claim[];
  /** Handles that are not released. */
  uses = 1;
  /** How many releases the server expects; never more than uses. */
  depth = 1;
  /** A conversion is under way. */
  converting = false;
  /** A conversion has the turn, whether it is under way yet or not. */
  busy = false;
  /** By an answer, since the conversion began: somebody may rely on the new mode. */
  reentered = false;
  /** Deadlines in cluster time; 0 means none. */
  leaseMs = 0;
  maxHoldMs = 0;
  /** Index up to which its end may not have been told; 0 if there is none. */
  untold = 0n;
  /** Given back, as far as this process is concerned. */
  gone = false;
  lost: LostError | undefined;
  /** The parents whose token it inherited. */
  readonly tokenSources: Hold[] = [];
  /** The nested grants that inherited its token. */
  #heirs: Set<Hold> | undefined;
  #loss: AbortController | undefined;
  /** Of the answer that told the claims. */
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
    // A grant that has ended comes without claims.
    this.claims = op.request.case === "acquire" ? claimsIn(op.request.value.claims) : [];
  }

  get session(): Session {
    return this.line.session;
  }

  /**
   * Take what an answer says about the grant as it was then. Answers of two batches may come the other
   * way round.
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

  /** Whether the hold makes every one of the claims superfluous. */
  covers(claims: readonly Claim[]): boolean {
    return claims.every((want) =>
      this.claims.some((have) => have.name === want.name && covers(have.mode, want.mode)),
    );
  }

  /** How it holds a name; undefined if it does not. */
  mode(name: string): Mode | undefined {
    return this.claims.find((c) => c.name === name)?.mode;
  }

  /**
   * What a conversion has to ask for; undefined if it would only take from the other handles what they
   * rely on.
   */
  wanted(name: string, mode: Mode | "drop"): Mode | "drop" | undefined {
    const before = this.mode(name);
    if (before === undefined) return mode;
    if (mode === "drop" || covers(before, mode)) return this.uses === 1 ? mode : undefined;
    return covers(mode, before) ? mode : "shared-intention-exclusive"; // they are shared and intention-exclusive
  }

  /** The earlier of its own deadlines in cluster time; 0 if it has none. */
  runsOut(): number {
    return Math.min(this.leaseMs, this.maxHoldMs) || Math.max(this.leaseMs, this.maxHoldMs);
  }

  /** Until when it may be relied on: the earliest of session, lease and longest hold, including inherited ones. */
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

  /**
   * Undefined while it may be relied on. It looks at the clock: a hold that has passed its deadline
   * is lost from that moment (HF-11.2).
   */
  check(): LostError | undefined {
    for (const parent of this.tokenSources) parent.#expireIfDue();
    this.#expireIfDue();
    return this.lost;
  }

  #expireIfDue(): void {
    if (this.lost === undefined && !this.gone && this.session.alive()) {
      if (this.#ownDeadline() <= this.session.context.platform.clock()) {
        this.session.forsaken.set(this.id, this);
        this.lose("expired", "its lease or longest hold ran out");
      }
    }
  }

  /** Make it lost, for good. */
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
   * Make it lost since the service does not know it any more. Why it ended is mostly forgotten there
   * too; but what may still be relied on has not run out (HF-2.6): somebody took it away.
   */
  hasEnded(ended: string): void {
    const taken = ended === "" && this.check() === undefined;
    this.lose(taken ? "revoked" : lostByName(ended), "");
  }

  /** Tell those who use it; not in the middle of whatever is going on. */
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

  /** Take it out of the session. */
  forget(): void {
    this.session.holds.delete(this.id);
    this.session.timed.delete(this);
    this.line.holds.delete(this);
    for (const parent of this.tokenSources.splice(0)) parent.#heirs?.delete(this);
    this.untold = 0n;
    for (const begin of this.#converters.splice(0)) begin();
  }

  /**
   * Take one use. Returns the release to send; undefined if none is due, because the grant is lost or
   * because another handle of the same grant was counted here alone.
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
   * Queue for converting: conversions of one hold go one after the other. Calls back when it is the
   * caller's turn, or when the hold is no more. Returns how to leave the queue.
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

  /** The outcome of a conversion is known, or it never began: the next may. */
  nextConversion(): void {
    this.converting = false;
    const begin = this.#converters.shift();
    this.busy = begin !== undefined;
    begin?.();
  }
}

/** What an acquire asks for. */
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
  // A proxy may refuse it like a failure, and it would be tried again before all others.
  if (bytesMost(op) <= REQUEST_BYTES_MOST) return op;
  throw invalid("claims and metadata", "so much cannot be sent", { limit: "256 KiB" });
}

export function releaseOp(line: Line | undefined, grantId: bigint, name: string): Op {
  const value = create(ReleaseRequestSchema, { grantId });
  return new Op({ case: "release", value }, name, line);
}

export function renewOp(hold: Hold): Op {
  const value = create(RenewRequestSchema, { grantId: hold.id });
  return new Op({ case: "renew", value }, hold.name, hold.line, hold);
}

/** A conversion to a mode, or with `drop` to nothing. */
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
