/** Option types, their defaults and their validation. */
import { HoldfastError, invalid } from "./errors.js";
import type { Handle } from "./handle.js";
import type { Asked } from "./hold.js";
import type { Logger } from "./logger.js";
import type { Owner } from "./owner.js";
import type { Telemetry } from "./telemetry.js";
import { MODES, type DeadlockAction, type Mode } from "./types.js";

const TTL = 30_000;
/** A session with a shorter TTL may expire during a leader failover. */
const TTL_SURVIVES = 5000;
const CALL_TIMEOUT = 10_000;
/** The server's maximum wait limit. An unlimited wait is resubmitted each time this elapses. */
const WAIT_MOST = 24 * 3_600_000;

/** Options for `createClient`. Durations are in milliseconds. */
export interface ClientOptions {
  /**
   * Base URLs of the nodes, such as `http://127.0.0.1:7480`. Host names are resolved again after a
   * connection failure.
   */
  endpoints: string | readonly string[];
  /**
   * The namespace of all lock names. Locks in different namespaces never conflict. Default:
   * `default`.
   */
  namespace?: string | undefined;
  /** How long the session survives without a renewal, from 1 s to 24 h. Default: 30 s. */
  ttlMs?: number | undefined;
  /** Text attached to the session and returned by `listSessions`, up to 4 KiB. Default: empty. */
  metadata?: string | undefined;
  /**
   * The timeout, including retries, for opening a session and for calls that do not wait for a
   * lock. Admin calls use at least 30 s. Default: 10 s.
   */
  callTimeoutMs?: number | undefined;
  /**
   * Treats locks as lost this much earlier than HF-11.2 requires. It must be less than half of
   * `ttlMs`. Default: 0.
   */
  safetyMarginMs?: number | undefined;
  /**
   * Whether to send calls directly to the leader's advertised address. An address that is not in
   * `endpoints` is probed first. Disable this if all calls must go through a proxy. Default: true.
   */
  followLeader?: boolean | undefined;
  /** The destination of log messages, such as `console`. Default: no logging. */
  logger?: Logger | undefined;
  /**
   * Tracing and metrics hooks, such as `openTelemetry()` from `@holdfast/client/otel`. Default:
   * none.
   */
  telemetry?: Telemetry | undefined;
}

/** Options for acquiring a lock. Durations are in milliseconds. */
export interface AcquireOptions extends ConvertOptions {
  /** Makes the grant expire after this time unless `handle.renew()` is called. Default: no lease. */
  leaseMs?: number | undefined;
  /** Makes the grant expire after this time regardless of renewals. Default: no limit. */
  maxHoldMs?: number | undefined;
  /**
   * How long the names stay unavailable if the grant ends without a clean release, up to 60 s.
   * Default: 0.
   */
  lockDelayMs?: number | undefined;
  /**
   * If false, the acquire waits like an unrelated caller, even for the locks of its own scope. It overrides
   * `owner` and `parent` (HF-11.5). Default: true.
   */
  reentrant?: boolean | undefined;
  /** Text attached to the grant and returned by `getLock`, up to 4 KiB. Default: empty. */
  metadata?: string | undefined;
  /** Acquires with the same owner share its locks and do not exclude each other (HF-11.5). Default: none. */
  owner?: Owner | undefined;
  /**
   * Acquires in a new child scope of this handle: the request does not wait for the handle or its parents, but
   * does wait for its other children (HF-11.5). It cannot be combined with `owner`. Default: the enclosing
   * `using` or `within` in Node, none in browsers.
   */
  parent?: Handle | undefined;
}

/** The options of a campaign, which is never reentrant. */
export type CampaignOptions = Omit<AcquireOptions, "owner" | "parent" | "reentrant" | "metadata">;

/** Options for `acquireDetached`. */
export interface DetachedOptions extends Omit<AcquireOptions, "owner" | "parent" | "reentrant"> {
  /** How long the grant lasts after it is granted or renewed. Default: 30 s. */
  ttlMs?: number | undefined;
  /**
   * An idempotency key. Calls with the same nonce are one request, even across processes. Default:
   * a random nonce per request.
   */
  nonce?: string | undefined;
}

/** Options for a mode conversion. They also apply to acquires. */
export interface ConvertOptions {
  /** The maximum time to wait in the queue, up to 24 h. 0 means no waiting. Default: no limit. */
  waitMs?: number | undefined;
  /** The queue priority, from -100 to 100. Higher values are served first. Default: 0. */
  priority?: number | undefined;
  /** The action to take if this request is chosen as a deadlock victim. Default: `abort-wait`. */
  onDeadlock?: DeadlockAction | undefined;
  /**
   * The handle of the inner scope that converts an outer lock. The conversion does not wait for it (HF-5.4).
   * Default: the enclosing `using` or `within` in Node, none in browsers.
   */
  parent?: Handle | undefined;
  /** Cancels the wait. The call rejects with `CANCELLED`, whose `cause` is the signal's reason. */
  signal?: AbortSignal | undefined;
}

/** Options for read-only calls. */
export interface ReadOptions {
  /**
   * Reads the local state of one node, which works without a quorum but may be out of date.
   * Default: false (a linearizable read).
   */
  stale?: boolean | undefined;
  signal?: AbortSignal | undefined;
}

/** Options for paginated reads. */
export interface ListOptions extends ReadOptions {
  /** The number of items per request, from 1 to 1,000. Default: 100. */
  pageSize?: number | undefined;
}

/** Options for `watch`. */
export interface WatchOptions {
  /** Resumes after the event that carried this cursor. Default: only new events are delivered. */
  cursor?: string | undefined;
  signal?: AbortSignal | undefined;
}

/** Client options with defaults applied. */
export interface Config {
  readonly endpoints: readonly string[];
  readonly requireTls: boolean;
  readonly namespace: string;
  readonly ttlMs: number;
  readonly metadata: string;
  readonly callTimeoutMs: number;
  readonly safetyMarginMs: number;
  readonly followLeader: boolean;
  readonly logger: Logger | undefined;
  readonly telemetry: Telemetry | undefined;
}

export function configOf(o: ClientOptions, requireTls = false): Config {
  const given: ClientOptions["endpoints"] | undefined = o.endpoints; // JavaScript callers may omit it
  const endpoints = typeof given === "string" ? [given] : (given ?? []);
  if (endpoints.length === 0) {
    throw invalid("endpoints", "at least one is required", { hint: 'endpoints: "http://127.0.0.1:7480"' });
  }
  const ttlMs = time("ttlMs", o.ttlMs) ?? TTL;
  const margin = time("safetyMarginMs", o.safetyMarginMs) ?? 0;
  if (margin < 0 || (margin > 0 && margin >= ttlMs / 2)) {
    throw invalid("safetyMarginMs", `${margin} is out of range for a TTL of ${ttlMs} ms`, {
      limit: "at least 0 and less than half of the TTL",
    });
  }
  return {
    endpoints,
    requireTls,
    namespace: o.namespace ?? "",
    ttlMs,
    metadata: o.metadata ?? "",
    callTimeoutMs: time("callTimeoutMs", o.callTimeoutMs) ?? CALL_TIMEOUT,
    safetyMarginMs: margin,
    followLeader: o.followLeader ?? true,
    logger: o.logger,
    telemetry: o.telemetry,
  };
}

/** Returns a warning if the TTL is too short to survive a leader failover. */
export function shortTtl(ttlMs: number): string | undefined {
  if (ttlMs >= TTL_SURVIVES) return undefined;
  return `a session with a TTL of ${ttlMs} ms may expire during a leader failover; use at least ${TTL_SURVIVES} ms`;
}

/** Checks that a duration can be encoded. The server checks its range. */
export function time(field: string, ms: number | undefined): number | undefined {
  if (ms === undefined) return undefined;
  if (typeof ms !== "number" || !Number.isFinite(ms) || Math.abs(ms) > 1e12) {
    throw invalid(field, `expected a duration in milliseconds, got ${String(ms)}`);
  }
  return ms;
}

/** Like `checkDuration`, but accepts Infinity as "no limit". */
export function waitLimit(ms: number | undefined): number | undefined {
  return ms === Number.POSITIVE_INFINITY ? undefined : time("waitMs", ms);
}

export function priority(p: number | undefined): number {
  if (p === undefined) return 0;
  if (!Number.isInteger(p) || Math.abs(p) > 2 ** 31 - 1) {
    throw invalid("priority", `invalid value ${p}`, { limit: "an integer from -100 to 100" });
  }
  return p;
}

export function mode(m: Mode): Mode {
  if (!MODES.includes(m)) {
    throw new HoldfastError("INVALID_MODE", `mode: unknown mode ${JSON.stringify(m)}`, {
      field: "mode",
      hint: `one of ${MODES.join(", ")}`,
    });
  }
  return m;
}

/** The parameters of an acquire or conversion, including its client-side cancellation settings. */
export type Wait = Asked & {
  readonly limited: boolean;
  readonly signal: AbortSignal | undefined;
};

/** Validates acquire options and applies their defaults. */
export function waitOf(o: AcquireOptions): Wait {
  const waitMs = waitLimit(o.waitMs);
  return {
    waitMs: waitMs ?? WAIT_MOST,
    limited: waitMs !== undefined,
    priority: priority(o.priority),
    leaseMs: time("leaseMs", o.leaseMs),
    maxHoldMs: time("maxHoldMs", o.maxHoldMs),
    lockDelayMs: time("lockDelayMs", o.lockDelayMs) ?? 0,
    onDeadlock: o.onDeadlock ?? "abort-wait",
    metadata: o.metadata ?? "",
    signal: o.signal,
  };
}

/** Merges option objects. Later values override earlier ones unless they are `undefined`. */
export function joined<T extends object = AcquireOptions>(...options: T[]): T {
  return Object.fromEntries(options.flatMap(Object.entries).filter(([, value]) => value !== undefined)) as T;
}

/**
 * Returns the client-side timeout of a wait. A request with a wait limit must fail even if the
 * server, which enforces that limit, is unreachable.
 */
export function patienceOf(wait: Pick<Wait, "limited" | "waitMs">, config: Config): number {
  return wait.limited ? Math.max(0, wait.waitMs) + config.callTimeoutMs : Infinity;
}
