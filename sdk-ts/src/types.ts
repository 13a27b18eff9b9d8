/** Public data types. Generated protobuf types are never exposed. */

/**
 * A lock mode. Two owners can hold the same name only if their modes are compatible.
 *
 * - `exclusive` (X): no other owner may hold the name or any name below it.
 * - `shared` (S): allows other readers and excludes writers.
 * - `intention-shared` (IS): announces shared claims below the name.
 * - `intention-exclusive` (IX): announces exclusive claims below the name.
 * - `shared-intention-exclusive` (SIX): combines S and IX.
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

const COVERED_MODES: Record<Mode, readonly Mode[]> = {
  exclusive: MODES,
  "shared-intention-exclusive": MODES.filter((m) => m !== "exclusive"),
  shared: ["shared", "intention-shared"],
  "intention-exclusive": ["intention-exclusive", "intention-shared"],
  "intention-shared": ["intention-shared"],
};

/** Reports whether `mode` is at least as strong as `other`. */
export function covers(mode: Mode, other: Mode): boolean {
  return COVERED_MODES[mode].includes(other);
}

/**
 * The action to take on a deadlock victim. `abort-wait` fails the waiting request and keeps the
 * owner's locks. `release-owner` ends all of the owner's waits and grants.
 */
export type DeadlockAction = "abort-wait" | "release-owner";

/** A lock name and the mode in which it is requested or held. */
export interface Claim {
  readonly name: string;
  readonly mode: Mode;
  /** For a semaphore, the total number of permits. Its mode is `intention-exclusive`. */
  readonly permits?: number;
  /** For a semaphore, the number of permits that is requested or held. */
  readonly take?: number;
  /** For a semaphore, whether the permits are numbered (HF-27.10). */
  readonly numbered?: boolean;
  /** For numbered permits, the slots that a grant holds, in ascending order, or those that a request prefers. */
  readonly slots?: readonly number[];
}

/** A request that the holder finish its work and release its lock (HF-11.27). */
export interface ReleaseRequest {
  /** `contention` means that another owner has waited for the lock. */
  readonly cause: "contention" | "operator";
  /** The operator's explanation. May be empty. */
  readonly reason: string;
  /** Time until the lock is lost as revoked, or undefined if the request is only advisory. */
  readonly revokeInMs: number | undefined;
}

/** A prefix under which no locks are granted. */
export interface Freeze {
  /** The frozen name, which includes its descendants. Empty for the whole namespace. */
  readonly prefix: string;
  readonly reason: string;
  /** The principal that froze the prefix; empty if authentication is disabled. */
  readonly principal: string;
  readonly ageMs: number;
}

/** A position in the replicated log and the cluster time at that position. */
export interface Stamp {
  readonly index: bigint;
  readonly offset: number;
  /** Cluster time in milliseconds. It measures elapsed time and is not a Unix timestamp. */
  readonly timeMs: number;
}

/** Something that blocks a request. */
export interface Blocker {
  /** `grace_period` follows a recovery, and `declaration` is a job with which a grant could lead to a deadlock. */
  readonly kind: "holder" | "tombstone" | "waiter" | "freeze" | "grace_period" | "declaration";
  readonly name: string;
  readonly mode: Mode;
  readonly sessionId: bigint;
  readonly owner: string;
  readonly grantId: bigint;
  readonly requestId: bigint;
  /** The operator's explanation of a freeze. */
  readonly reason: string;
  /** Time until a tombstone or the grace period ends; otherwise 0. */
  readonly expiresInMs: number;
}

/** One waiting owner in a deadlock cycle. Each waits for the next, and the last waits for the first. */
export interface CycleStep {
  readonly sessionId: bigint;
  readonly owner: string;
  readonly requestId: bigint;
  readonly claim: Claim;
}

/** The server's view of a grant. */
export interface GrantInfo {
  readonly id: bigint;
  readonly token: bigint;
  readonly claims: readonly Claim[];
  readonly depth: number;
  /** Whether it is marked as cached, so that its client may be keeping it between uses (HF-32.7). */
  readonly cached: boolean;
  /** Time until the grant expires unless it is renewed, or 0 if unknown. */
  readonly expiresInMs: number;
}

/**
 * A grant that is not tied to a client. It has an implicit session, which expires after its TTL
 * unless `renewDetached` is called. One process can acquire it and another can release it.
 */
export interface DetachedGrant extends GrantInfo {
  readonly sessionId: bigint;
  /**
   * The reference, `GRANT-SESSION`, that `renewDetached` and `releaseDetached` take. The other SDKs and
   * the CLI accept it too (HF-5.3).
   */
  readonly ref: string;
}

/** A holder of a lock name. */
export interface HolderInfo {
  readonly sessionId: bigint;
  readonly owner: string;
  readonly mode: Mode;
  /** Whether this is an intention claim implied by a claim on a descendant. */
  readonly implied: boolean;
  /** The principal that owns the session; empty if authentication is disabled. */
  readonly principal: string;
  readonly grant: GrantInfo;
  /** The grants in which this one is nested (HF-5.4). */
  readonly parentGrantIds: readonly bigint[];
  readonly metadata: string;
  readonly sessionMetadata: string;
  readonly ageMs: number;
}

/** A request in a lock's wait queue. */
export interface WaiterInfo {
  readonly sessionId: bigint;
  readonly owner: string;
  readonly requestId: bigint;
  readonly mode: Mode;
  readonly claims: readonly Claim[];
  /** The position in the queue, starting at 1. */
  readonly position: number;
  readonly priority: number;
  readonly ageMs: number;
  readonly waitLeftMs: number;
  readonly metadata: string;
  /** The ID of the grant being converted, or 0 for an acquire. */
  readonly converts: bigint;
  /** The principal that owns the session; empty if authentication is disabled. */
  readonly principal: string;
}

/** An ended grant that blocks its name until its lock delay or minimum hold expires. */
export interface TombstoneInfo {
  readonly grantId: bigint;
  readonly mode: Mode;
  readonly expiresInMs: number;
  /** Whether it lasts until the end of a minimum hold instead of a lock delay. */
  readonly minHold: boolean;
}

/** The state of a lock. `holders` and `waiters` are truncated to 1,000 entries each. */
export interface LockInfo {
  readonly name: string;
  readonly holders: readonly HolderInfo[];
  readonly holdersTotal: number;
  readonly waiters: readonly WaiterInfo[];
  readonly waitersTotal: number;
  readonly tombstones: readonly TombstoneInfo[];
  /** The total number of permits if the name is in use as a semaphore; otherwise 0. */
  readonly permits: number;
  readonly permitsTaken: number;
  /** The freeze that would stop an exclusive request, if any. */
  readonly freeze: Freeze | undefined;
  /**
   * What can block the name although it has no holder: subtree locks on its ancestors, their tombstones and waiters,
   * a move, or the grace period of a recovery. Only `getLock` sets it.
   */
  readonly coveredBy: readonly WaitStep[];
}

/** The server's view of a session. */
export interface SessionInfo {
  readonly id: bigint;
  readonly namespace: string;
  readonly metadata: string;
  readonly ttlMs: number;
  readonly expiresInMs: number;
  readonly ageMs: number;
  readonly grants: number;
  readonly waiting: number;
  /** Whether the session was created for a single detached grant and ends with it. */
  readonly implicit: boolean;
  /** The principal that owns the session; empty if authentication is disabled. */
  readonly principal: string;
}

/**
 * The type of a lock event. `PROGRESS` only advances the cursor. A type that this client does not
 * know is reported as its enum number in decimal. `MOVED` marks the start of the watch in another
 * cluster; events before it may be missing (HF-11.31).
 */
export type LockEventKind =
  | "PROGRESS"
  | "MOVED"
  | "GRANTED"
  | "QUEUED"
  | "RELEASED"
  | "EXPIRED"
  | "REVOKED"
  | "CANCELLED"
  | "CONVERTED"
  | "DEADLOCK"
  | "RELEASE_REQUESTED"
  | (string & {});

/** A change to a lock, delivered by `watch`. */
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
  /** Whether the grant is or was marked as cached, and may thus cover many uses and the time between them (HF-32.7). */
  readonly cached: boolean;
  /** The outcome of a wait that ended without a grant. Empty for other events. */
  readonly outcome: string;
  /** The reason that a grant ended. Empty for other events. */
  readonly ended: string;
  readonly cycle: readonly CycleStep[];
  readonly detail: string;
  readonly stamp: Stamp;
  /** Pass this to `watch` to resume after this event. */
  readonly cursor: string;
}

/** A direct or transitive blocker of a waiting request. */
export interface WaitStep {
  /** The distance in the wait-for graph. 1 means that it blocks the request directly. */
  readonly distance: number;
  readonly blocker: Blocker;
  readonly ageMs: number;
  readonly sessionMetadata: string;
  readonly sessionExpiresInMs: number;
  /** Whether the blocker's session appears to have stopped renewing. */
  readonly sessionAtRisk: boolean;
}

/** Explains why a request is waiting. `steps` lists up to 64 blockers in breadth-first order. */
export interface Explanation {
  readonly waiting: boolean;
  readonly waiter: WaiterInfo | undefined;
  readonly steps: readonly WaitStep[];
  readonly stamp: Stamp;
}

/** The leader of an election. */
export interface Leader {
  /** Whether `observe` reports that there is no leader any more. The other fields are then empty or 0. */
  readonly vacant: boolean;
  /** The value that the leader passed to `campaign`, `lead` or `proclaim`. */
  readonly value: string;
  /** The leader's fencing token, which increases with each new leader. */
  readonly token: bigint;
  readonly sessionId: bigint;
}

/** The cluster status as reported by one node. */
export interface Status {
  readonly clusterId: string;
  readonly epoch: number;
  readonly nodeId: string;
  /** The leader's node ID, or empty if no leader is known. */
  readonly leaderId: string;
  readonly term: bigint;
  readonly stamp: Stamp;
  readonly stateHash: string;
  readonly semanticsVersion: number;
  readonly sessions: bigint;
  readonly grants: bigint;
  readonly waiting: bigint;
  readonly serverVersion: string;
  readonly uptimeMs: number;
  /** Whether the cluster has a leader that can reach a majority. */
  readonly healthy: boolean;
  /** Whether the caller lacks the monitor action, so that most fields are empty (HF-15.8). */
  readonly redacted: boolean;
  /** Time until the grace period ends and grants resume; otherwise 0. */
  readonly graceRemainingMs: number;
}

/** A deadlock that the server resolved. */
export interface Deadlock {
  readonly cycle: readonly CycleStep[];
  /** The aborted request, or undefined if reordering a wait queue resolved the deadlock. */
  readonly victim: CycleStep | undefined;
  readonly stamp: Stamp;
  readonly ageMs: number;
}

/** Formats lock names for messages, abbreviating after the first three. */
export function formatClaims(claims: readonly Claim[]): string {
  const names = claims.map((c) => c.name);
  if (names.length <= 3) return names.join(", ");
  return `${names.slice(0, 3).join(", ")} and ${names.length - 3} more`;
}

/** A bearer token and the time at which it expires, if that is known. */
export interface AuthToken {
  readonly token: string;
  readonly expiresAt?: Date | undefined;
}

/** Obtains a bearer token. `signal` is aborted after 10 s, or when the client is closed. */
export type AuthTokenProvider = (signal: AbortSignal) => string | AuthToken | Promise<string | AuthToken>;

/** Replaces, in a claim, blocker or deadlock step, a name that the caller may not read (HF-15.8). */
export const REDACTED_NAME = "$redacted";
