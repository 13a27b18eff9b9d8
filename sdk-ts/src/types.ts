/** The nouns of the service as TypeScript sees them. No generated type leaves the package. */

/**
 * How a lock is held. Two owners may hold a name together only in compatible modes.
 *
 * - `exclusive`: nobody else may hold the name, nor anything below it
 * - `shared`: many may hold it together, nobody exclusively meanwhile
 * - `intention-shared`: a shared claim somewhere below
 * - `intention-exclusive`: an exclusive claim somewhere below
 * - `shared-intention-exclusive`: shared here, exclusive claims below
 */
export type Mode = (typeof MODES)[number];

/** All modes. */
export const MODES = [
  "exclusive",
  "shared",
  "intention-shared",
  "intention-exclusive",
  "shared-intention-exclusive",
] as const;

const COVERED: Record<Mode, readonly Mode[]> = {
  exclusive: MODES,
  "shared-intention-exclusive": MODES.filter((m) => m !== "exclusive"),
  shared: ["shared", "intention-shared"],
  "intention-exclusive": ["intention-exclusive", "intention-shared"],
  "intention-shared": ["intention-shared"],
};

/** Whether holding a mode makes a claim of another superfluous. */
export function covers(mode: Mode, other: Mode): boolean {
  return COVERED[mode].includes(other);
}

/**
 * What happens to a request that is chosen as the victim of a deadlock: with `abort-wait` the wait
 * ends and what the owner holds stays held; with `release-owner` all its waits and grants end.
 */
export type DeadlockAction = "abort-wait" | "release-owner";

/** One lock name with the mode in which it is asked for or held. */
export interface Claim {
  readonly name: string;
  readonly mode: Mode;
}

/** The place in the log at which something happened, and the cluster time then. */
export interface Stamp {
  readonly index: bigint;
  readonly offset: number;
  /** Elapsed time of the cluster in milliseconds; it is no date. */
  readonly timeMs: number;
}

/** One holder, tombstone (left behind by an unclean end) or earlier waiter in the way of a request. */
export interface Blocker {
  readonly kind: "holder" | "tombstone" | "waiter";
  readonly name: string;
  readonly mode: Mode;
  readonly sessionId: bigint;
  readonly owner: string;
  readonly grantId: bigint;
  readonly requestId: bigint;
}

/** One owner of a deadlock and what it waits for; the last waits for the first. */
export interface CycleStep {
  readonly sessionId: bigint;
  readonly owner: string;
  readonly requestId: bigint;
  readonly claim: Claim;
}

/** A grant as the server has it. */
export interface GrantInfo {
  readonly id: bigint;
  readonly token: bigint;
  readonly claims: readonly Claim[];
  readonly depth: number;
  /** Left on its nearest deadline unless renewed; 0 if not known. */
  readonly expiresInMs: number;
}

/**
 * A grant without a client that keeps it alive. It has a session of its own, which lives for its ttl and
 * is renewed only by `renewDetached`. It outlives the process: a script can acquire in one command and
 * release in another.
 */
export interface DetachedGrant extends GrantInfo {
  readonly sessionId: bigint;
  /**
   * The reference, `GRANT-SESSION`, that `renewDetached` and `releaseDetached` take. The other SDKs and
   * the CLI accept it too (HF-5.3).
   */
  readonly ref: string;
}

/** A grant on one name. */
export interface HolderInfo {
  readonly sessionId: bigint;
  readonly owner: string;
  readonly mode: Mode;
  /** Whether the claim is implied by claims further down. */
  readonly implied: boolean;
  readonly grant: GrantInfo;
  /** The grants in which this one is nested (HF-5.4). */
  readonly parentGrantIds: readonly bigint[];
  readonly metadata: string;
  readonly sessionMetadata: string;
  readonly ageMs: number;
}

/** A waiting request on one name. */
export interface WaiterInfo {
  readonly sessionId: bigint;
  readonly owner: string;
  readonly requestId: bigint;
  readonly mode: Mode;
  readonly claims: readonly Claim[];
  /** 1 is next. */
  readonly position: number;
  readonly priority: number;
  readonly ageMs: number;
  readonly waitLeftMs: number;
  readonly metadata: string;
  /** The grant that is being converted; 0 for an acquire. */
  readonly converts: bigint;
}

/** What an unclean end left on a name. */
export interface TombstoneInfo {
  readonly grantId: bigint;
  readonly mode: Mode;
  readonly expiresInMs: number;
}

/** One lock: who holds it, who waits (up to 1000 of each), what unclean ends left. */
export interface LockInfo {
  readonly name: string;
  readonly holders: readonly HolderInfo[];
  readonly holdersTotal: number;
  readonly waiters: readonly WaiterInfo[];
  readonly waitersTotal: number;
  readonly tombstones: readonly TombstoneInfo[];
}

/** One session. */
export interface SessionInfo {
  readonly id: bigint;
  readonly namespace: string;
  readonly metadata: string;
  readonly ttlMs: number;
  readonly expiresInMs: number;
  readonly ageMs: number;
  readonly grants: number;
  readonly waiting: number;
  /** Whether it lives and dies with one grant. */
  readonly implicit: boolean;
}

/**
 * What happened to a lock. `PROGRESS`: nothing, the cursor moves on. Kinds that a newer server
 * knows are their number.
 */
export type LockEventKind =
  | "PROGRESS"
  | "GRANTED"
  | "QUEUED"
  | "RELEASED"
  | "EXPIRED"
  | "REVOKED"
  | "CANCELLED"
  | "CONVERTED"
  | "DEADLOCK"
  | (string & {});

/** Something that happened to a lock. */
export interface LockEvent {
  readonly kind: LockEventKind;
  readonly claims: readonly Claim[];
  readonly sessionId: bigint;
  readonly owner: string;
  readonly requestId: bigint;
  readonly grantId: bigint;
  readonly token: bigint;
  /** With `GRANTED`: the grants in which this one is nested (HF-5.4). */
  readonly parentGrantIds: readonly bigint[];
  /** Of a wait that ended without a grant; empty otherwise. */
  readonly outcome: string;
  /** Why a grant ended; empty otherwise. */
  readonly ended: string;
  readonly cycle: readonly CycleStep[];
  readonly detail: string;
  readonly stamp: Stamp;
  /** Give it to `watch` to resume after this event. */
  readonly cursor: string;
}

/** One blocker in the chain of those in the way. */
export interface WaitStep {
  /** 1 blocks the request directly. */
  readonly distance: number;
  readonly blocker: Blocker;
  readonly ageMs: number;
  readonly sessionMetadata: string;
  readonly sessionExpiresInMs: number;
  /** Its session seems to be without renewal. */
  readonly sessionAtRisk: boolean;
}

/** Why a request waits. The steps are breadth first, the first 64. */
export interface Explanation {
  readonly waiting: boolean;
  readonly waiter: WaiterInfo | undefined;
  readonly steps: readonly WaitStep[];
  readonly stamp: Stamp;
}

/** Who leads an election. */
export interface Leader {
  /** What the leader announced. */
  readonly value: string;
  /** Its fencing token; a later leader has a greater one. */
  readonly token: bigint;
  readonly sessionId: bigint;
}

/** One node of the cluster. */
export interface Member {
  readonly nodeId: string;
  readonly peerAddress: string;
  /** Empty if it could not be asked. */
  readonly clientUrl: string;
  readonly role: "leader" | "follower" | "learner";
  readonly reachable: boolean;
  readonly appliedIndex: bigint;
}

/** The cluster as one node sees it. */
export interface Status {
  readonly clusterId: string;
  readonly epoch: number;
  readonly nodeId: string;
  /** Empty if none is known. */
  readonly leaderId: string;
  readonly term: bigint;
  readonly members: readonly Member[];
  readonly stamp: Stamp;
  readonly stateHash: string;
  readonly semanticsVersion: number;
  readonly sessions: bigint;
  readonly grants: bigint;
  readonly waiting: bigint;
  readonly serverVersion: string;
  readonly uptimeMs: number;
  /** There is a leader, and it reaches a majority. */
  readonly healthy: boolean;
}

/** A cycle that was resolved. */
export interface Deadlock {
  readonly cycle: readonly CycleStep[];
  /** None if it was resolved by turning an edge of the queue. */
  readonly victim: CycleStep | undefined;
  readonly stamp: Stamp;
  readonly ageMs: number;
}

/** Name claims in messages. */
export function label(claims: readonly Claim[]): string {
  const names = claims.map((c) => c.name);
  if (names.length <= 3) return names.join(", ");
  return `${names.slice(0, 3).join(", ")} and ${names.length - 3} more`;
}
