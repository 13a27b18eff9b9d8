/** Everything that can go wrong. Programs decide by `reason`, never by message text. */
import type { Blocker, CycleStep } from "./types.js";

/** The reasons of the server's catalogue, by the names of the contract. */
export const SERVER_REASONS = [
  "SESSION_EXPIRED",
  "NOT_HOLDER",
  "STALE_REQUEST",
  "REQUEST_ID_REUSED",
  "FROZEN",
  "CONVERSION_WAITING",
  "COMPACTED",
  "SESSION_NOT_FOUND",
  "NOT_LEADER",
  "NO_QUORUM",
  "OUTCOME_UNKNOWN",
  "SHUTTING_DOWN",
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

/** Outcomes of an acquire or a conversion that brought no grant. */
export const OUTCOME_REASONS = [
  "HELD",
  "WAIT_LIMIT_REACHED",
  "CANCELLED",
  "DEADLOCK_VICTIM",
  "REVOKED",
] as const;

/** What the client finds itself. */
export const CLIENT_REASONS = [
  "UNAVAILABLE",
  "CIRCUIT_OPEN",
  "FORKED",
  "LOST",
  "RELEASED",
  "CLOSED",
] as const;

/**
 * Why a call failed.
 *
 * Those of the [catalogue](../../docs/reference/errors.md) come from the server. `HELD`, `WAIT_LIMIT_REACHED`,
 * `CANCELLED`, `DEADLOCK_VICTIM` and `REVOKED` are outcomes of a wait. The client finds itself that no
 * endpoint could serve (`UNAVAILABLE`), that all circuit breakers are open (`CIRCUIT_OPEN`), that an
 * answer came from another cluster or an older epoch (`FORKED`), that a lock is `LOST` or `RELEASED`,
 * that the client is `CLOSED`.
 */
export type Reason =
  | (typeof SERVER_REASONS)[number]
  | (typeof OUTCOME_REASONS)[number]
  | (typeof CLIENT_REASONS)[number];

/**
 * Why a lock was lost.
 *
 * - `expired`: the session, the lease or the longest hold ran out, as far as the client knows
 * - `revoked`: an operator ended it
 * - `victim`: its owner was the victim of a deadlock and had asked to release everything
 * - `closed`: the client, or its session, was closed while the lock was held
 * - `forked`: the cluster was replaced or restored
 */
export type LostReason = "expired" | "revoked" | "victim" | "closed" | "forked";

const UNAVAILABLE: ReadonlySet<Reason> = new Set<Reason>([
  "UNAVAILABLE",
  "CIRCUIT_OPEN",
  "NOT_LEADER",
  "NO_QUORUM",
  "OUTCOME_UNKNOWN",
  "SHUTTING_DOWN",
]);

/** What else an error tells. */
export interface Details {
  hint?: string;
  field?: string;
  limit?: string;
  cause?: unknown;
}

/** A failed call. */
export class HoldfastError extends Error {
  /** Why; decide by it. */
  readonly reason: Reason;
  /** What to try, for people; may be empty. */
  hint = "";
  /** The argument at fault, if one is. */
  field = "";
  /** The limit that was passed, in words. */
  limit = "";
  /** How long to wait before trying again; 0 if the server did not say. */
  retryAfterMs = 0;
  /** Why the session or grant ended, in the words of the contract; empty if it did not. */
  ended = "";
  /** Place in the queue when last heard of; 0 if it did not wait. */
  position = 0;
  /** Who was in the way when last heard: the first 16. */
  blockers: readonly Blocker[] = [];
  /** How many were in the way. */
  blockersTotal = 0;
  /** The deadlock, with `DEADLOCK_VICTIM`. */
  cycle: readonly CycleStep[] = [];

  /** @internal Where to go, with NOT_LEADER. */
  leader = "";
  /** @internal No other attempt can do better. */
  final = false;
  /** @internal Not the server's word, but that of the way to it. */
  unreached = false;

  constructor(reason: Reason, message = "", details: Details = {}) {
    super(
      message || reason.toLowerCase().replaceAll("_", " "),
      details.cause === undefined ? undefined : { cause: details.cause },
    );
    this.name = "HoldfastError";
    this.reason = reason;
    this.hint = details.hint ?? "";
    this.field = details.field ?? "";
    this.limit = details.limit ?? "";
  }

  /** Whether no node could serve: not now, maybe later or elsewhere. */
  get unavailable(): boolean {
    return UNAVAILABLE.has(this.reason);
  }

  /** Whether something that was thrown is an error of Holdfast, and has one of the reasons if some are given. */
  static is(e: unknown, ...reasons: Reason[]): e is HoldfastError {
    if (!(e instanceof HoldfastError)) return false;
    return reasons.length === 0 || reasons.includes(e.reason);
  }
}

/** A lock was lost. It is final: nothing is acquired again behind one's back. */
export class LostError extends HoldfastError {
  constructor(
    /** The names of the handle. */
    readonly names: string,
    /** Its token. */
    readonly token: bigint,
    /** Why. */
    readonly lostReason: LostReason,
    /** An operator's reason, or what the client saw. */
    readonly detail: string,
  ) {
    super(
      "LOST",
      `${names} (token ${token}) was lost: ${lostReason}${detail ? `: ${detail}` : ""}`,
    );
    this.name = "LostError";
  }
}

/** Whether the same call may do better later or elsewhere. */
export function retryable(e: unknown): e is HoldfastError {
  if (!(e instanceof HoldfastError)) return false;
  if (e.reason === "INTERNAL") return !e.final;
  return e.unavailable || e.reason === "RATE_LIMITED" || e.reason === "FORKED";
}

/** An argument that is refused here, before anybody is asked. */
export function invalid(
  field: string,
  message: string,
  details: Omit<Details, "field"> = {},
): HoldfastError {
  return new HoldfastError("INVALID_ARGUMENT", `${field}: ${message}`, { ...details, field });
}
