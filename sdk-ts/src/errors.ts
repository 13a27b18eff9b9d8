/** Error types. Programs should branch on `reason`, because message texts may change. */
import type { NamespaceHome } from "./gen/holdfast/v1/errors_pb.js";
import type { Blocker, CycleStep } from "./types.js";

/** Errors returned by the server, named as in the `ErrorReason` protobuf enum. */
export const SERVER_REASONS = [
  "SESSION_EXPIRED",
  "NOT_HOLDER",
  "STALE_REQUEST",
  "REQUEST_ID_REUSED",
  "CONVERSION_WAITING",
  "PERMITS_MISMATCH",
  "LOCK_ORDER_VIOLATED",
  "DECLARATION_VIOLATED",
  "SELF_DEADLOCK",
  "PARENT_LOST",
  "COMPACTED",
  "SESSION_NOT_FOUND",
  "NOT_LEADER",
  "NO_QUORUM",
  "OUTCOME_UNKNOWN",
  "SHUTTING_DOWN",
  "WRONG_CLUSTER",
  "NAMESPACE_UNAVAILABLE",
  "QUEUE_FULL",
  "QUOTA_EXCEEDED",
  "RATE_LIMITED",
  "INVALID_NAME",
  "INVALID_MODE",
  "INVALID_TTL",
  "INVALID_ARGUMENT",
  "PERMISSION_DENIED",
  "UNAUTHENTICATED",
  "INTERNAL",
] as const;

/** Outcomes of an acquire or conversion that was not granted. */
export const OUTCOME_REASONS = ["HELD", "WAIT_LIMIT_REACHED", "SUSPENDED", "CANCELLED", "DEADLOCK_VICTIM", "REVOKED"] as const;

/** Errors that originate in the client. */
export const CLIENT_REASONS = ["UNAVAILABLE", "CIRCUIT_OPEN", "FORKED", "REDIRECT_REFUSED", "LOST", "RELEASED", "CLOSED"] as const;

/**
 * The machine-readable cause of a failed call.
 *
 * Server errors are listed in docs/reference/errors.md in the repository. `HELD`,
 * `WAIT_LIMIT_REACHED`, `SUSPENDED`, `CANCELLED`, `DEADLOCK_VICTIM` and `REVOKED` are outcomes of a
 * request that was not granted. The first two mean that another owner has the lock, and `SUSPENDED`
 * that a freeze, a move, a recovery or an unanswered recall holds the request back (HF-4.14, HF-32.15). The remaining
 * reasons originate in the client:
 *
 * - `UNAVAILABLE`: no endpoint served the call before it timed out.
 * - `CIRCUIT_OPEN`: the circuit breakers of all endpoints are open.
 * - `FORKED`: a response came from a different cluster or an older epoch.
 * - `REDIRECT_REFUSED`: the namespace is in a cluster whose endpoints are not trusted or lack TLS.
 * - `LOST`, `RELEASED`: the handle no longer holds its lock. The server's `PARENT_LOST` is also reported as `LOST`.
 * - `CLOSED`: the client is closed.
 */
export type Reason =
  | (typeof SERVER_REASONS)[number]
  | (typeof OUTCOME_REASONS)[number]
  | (typeof CLIENT_REASONS)[number];

/**
 * The reason that a lock was lost.
 *
 * - `expired`: the session TTL, the lease or the maximum hold time expired.
 * - `revoked`: an operator revoked the grant or its session.
 * - `victim`: the owner was chosen as a deadlock victim with `onDeadlock: "release-owner"`.
 * - `closed`: the client or its session was closed while the lock was held.
 * - `forked`: the cluster was replaced or restored.
 */
export type LostReason = "expired" | "revoked" | "victim" | "closed" | "forked";

const UNAVAILABLE_REASONS: ReadonlySet<Reason> = new Set<Reason>([
  "UNAVAILABLE",
  "CIRCUIT_OPEN",
  "NOT_LEADER",
  "NO_QUORUM",
  "OUTCOME_UNKNOWN",
  "SHUTTING_DOWN",
  "WRONG_CLUSTER",
  "NAMESPACE_UNAVAILABLE",
  "SUSPENDED",
]);

/** Optional fields of a `HoldfastError`. */
export interface ErrorDetails {
  hint?: string;
  field?: string;
  limit?: string;
  cause?: unknown;
}

/** The error that client calls throw. Use {@link HoldfastError.is} to test for specific reasons. */
export class HoldfastError extends Error {
  /** The machine-readable cause. */
  readonly reason: Reason;
  /** A human-readable suggestion for fixing the problem. May be empty. */
  hint = "";
  /** The name of the invalid argument, or empty. */
  field = "";
  /** A description of the limit that was exceeded, or empty. */
  limit = "";
  /** The retry delay that the server recommends, or 0 if it sent none. */
  retryAfterMs = 0;
  /** If the session or grant has ended, the name of its `EndReason`, such as `REVOKED`. */
  ended = "";
  /** The request's last known queue position, or 0 if it did not wait. */
  position = 0;
  /** The last known blockers of the request, up to 16. */
  blockers: readonly Blocker[] = [];
  /** The total number of blockers, which may exceed `blockers.length`. */
  blockersTotal = 0;
  /** The wait cycle, if `reason` is `DEADLOCK_VICTIM`. */
  cycle: readonly CycleStep[] = [];

  /** @internal The leader's address, if `reason` is `NOT_LEADER`. */
  leader = "";
  /** @internal The cluster to call instead, if `reason` is `WRONG_CLUSTER`. */
  home: NamespaceHome | undefined;
  /** @internal Marks an `INTERNAL` error as not retryable. */
  permanent = false;
  /** @internal True if the error came from the network or a proxy instead of the server. */
  networkFailure = false;
  /** @internal True if the session expired while it held no lock (HF-11.40). */
  expiredIdle = false;

  constructor(reason: Reason, message = "", details: ErrorDetails = {}) {
    super(
      message || reason.toLowerCase().replaceAll("_", " "),
      details.cause === undefined ? undefined : { cause: details.cause },
    );
    this.name = "HoldfastError";
    this.reason = reason;
    this.hint = details.hint ?? "";
    this.field = details.field ?? "";
    this.limit = details.limit ?? "";
    for (const internal of ["leader", "home", "permanent", "networkFailure", "expiredIdle"]) {
      Object.defineProperty(this, internal, { enumerable: false });
    }
  }

  /** Whether the cluster was unable to serve the call. A later retry may succeed. */
  get unavailable(): boolean {
    return UNAVAILABLE_REASONS.has(this.reason);
  }

  /**
   * Returns the fields that are set, with IDs and tokens as decimal strings. Send this to a worker thread instead of
   * the error, because `structuredClone` keeps only an error's message, stack and cause.
   */
  toJSON(): Record<string, unknown> {
    const { name, message, cause } = this;
    const fields = Object.entries(this).filter(([, value]) => (Array.isArray(value) ? value.length > 0 : Boolean(value)));
    const all = { name, message, ...Object.fromEntries(fields), cause: cause instanceof Error ? String(cause) : undefined };
    const text = JSON.stringify(all, (_, value: unknown) => (typeof value === "bigint" ? String(value) : value));
    return JSON.parse(text) as Record<string, unknown>;
  }

  /** Reports whether `e` is a `HoldfastError` with one of `reasons`. An empty list matches any reason. */
  static is(e: unknown, ...reasons: Reason[]): e is HoldfastError {
    if (!(e instanceof HoldfastError)) return false;
    return reasons.length === 0 || reasons.includes(e.reason);
  }
}

/** Reports that a lock was lost. Loss is permanent: the client never reacquires a lock automatically. */
export class LostError extends HoldfastError {
  constructor(
    /** The lock names of the handle, formatted for display. */
    readonly names: string,
    /** The fencing token of the lost grant. */
    readonly token: bigint,
    /** The cause of the loss. */
    readonly lostReason: LostReason,
    /** The operator's reason for a revocation, or diagnostic text. May be empty. */
    readonly detail: string,
  ) {
    super("LOST", `${names} (token ${token}) was lost: ${lostReason}${detail ? `: ${detail}` : ""}`);
    this.name = "LostError";
  }
}

/** Reports whether the call may succeed later or on another endpoint. */
export function isRetryable(e: HoldfastError): boolean;
export function isRetryable(e: unknown): e is HoldfastError;
export function isRetryable(e: unknown): boolean {
  if (!(e instanceof HoldfastError)) return false;
  if (e.reason === "INTERNAL") return !e.permanent;
  return e.unavailable || e.reason === "RATE_LIMITED" || e.reason === "FORKED";
}

/** Reports whether a request failed because its namespace is leaving the cluster (HF-11.31). */
export function endedByMove(e: unknown): boolean {
  return HoldfastError.is(e, "SESSION_EXPIRED") && e.ended === "MOVED";
}

/** Reports whether a call on a grant failed because the grant or its session has ended. */
export function grantEnded(e: unknown): e is HoldfastError {
  return HoldfastError.is(e, "NOT_HOLDER", "SESSION_EXPIRED", "SESSION_NOT_FOUND");
}

/** Reports whether `e` is an outcome that a request gets when its wait limit expires. */
export function reachedWaitLimit(e: unknown): boolean {
  return HoldfastError.is(e, "WAIT_LIMIT_REACHED", "SUSPENDED");
}

/** Returns the error for an argument that fails client-side validation. */
export function invalidArgument(
  field: string,
  message: string,
  details: Omit<ErrorDetails, "field"> = {},
): HoldfastError {
  return new HoldfastError("INVALID_ARGUMENT", `${field}: ${message}`, { ...details, field });
}
