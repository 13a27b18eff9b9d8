/** Option types, their defaults and their validation. */
import { HoldfastError, invalidArgument } from "../errors.js";
import type { Logger } from "../logger.js";
import type { AcquireParams } from "../session/requests.js";
import { safeTelemetry, type Telemetry } from "../telemetry.js";
import { type AuthTokenProvider, type Mode, MODES } from "../types.js";
import type { AcquireOptions } from "./interfaces.js";

const DEFAULT_TTL_MS = 30_000;
/** A session with a shorter TTL may expire during a leader failover. */
const MIN_RECOMMENDED_TTL_MS = 5000;
const DEFAULT_CALL_TIMEOUT_MS = 10_000;
const DEFAULT_CLOSE_TIMEOUT_MS = 10_000;
/** The server's maximum wait limit. An unlimited wait is resubmitted each time this elapses. */
export const MAX_WAIT_MS = 24 * 3_600_000;

/** Options for `createClient`. Durations are in milliseconds. */
export interface ClientOptions {
  /**
   * Addresses of the nodes, of the form `[http[s]://]HOST[:PORT][/PREFIX]` (HF-11.34). Host names are resolved again
   * after a connection failure.
   */
  endpoints: string | readonly string[];
  /** The namespace of all lock names. Locks in different namespaces never conflict. Default: `default`. */
  namespace?: string | undefined;
  /** How long the session survives without a renewal, from 1 s to 24 h. Default: 30 s. */
  ttlMs?: number | undefined;
  /**
   * Text that identifies the client in listings and the console, up to 4 KiB. An empty string sends none. The default
   * has the form `billing.js, app-1, pid 42` in Node and `browser, shop.example.com` in browsers (HF-11.19).
   */
  metadata?: string | undefined;
  /**
   * The timeout, including retries, for opening a session and for calls that do not wait for a
   * lock. Default: 10 s.
   */
  callTimeoutMs?: number | undefined;
  /** Treats locks as lost this much earlier than HF-11.2 requires. It must be less than half of `ttlMs`. Default: 0. */
  safetyMarginMs?: number | undefined;
  /**
   * Whether to send calls directly to the leader's advertised address. An address that is not in
   * `endpoints` is probed first. Disable this if all calls must go through a proxy. Default: true.
   */
  followLeader?: boolean | undefined;
  /**
   * An API token or JWT, or a function that obtains one. Its result is cached, and refreshed in the background
   * after half of its lifetime, or 1 minute without an expiry (HF-11.14). "" sends no token. Default:
   * `HOLDFAST_AUTH_TOKEN` in Node, none in browsers.
   */
  authToken?: string | AuthTokenProvider | undefined;
  /** Allows sending the token to `http://` endpoints on other machines, as in a service mesh. Default: false. */
  insecureAuth?: boolean | undefined;
  /**
   * Limits where the client follows its namespace to another cluster (HF-11.32). An entry is a host or `*.domain`,
   * with an optional port. Default: `HOLDFAST_TRUSTED_HOSTS` in Node. Without entries, a client with a token or
   * certificate trusts the hosts of its endpoints and those that its own CA verifies, and other clients trust any
   * host. A redirect elsewhere, or from HTTPS to HTTP, fails with `REDIRECT_REFUSED`.
   */
  trustedHosts?: readonly string[] | undefined;
  /**
   * The destination of log messages, such as `console`. By default, only some warnings go to the console: for an
   * acquire that waits for its own client, a handle that is garbage collected, locks that are still held when `close`
   * stops waiting, and the failures that `lead` and groups do not throw. Their retries appear there once a minute.
   */
  logger?: Logger | undefined;
  /** Tracing and metrics hooks, such as `openTelemetry()` from `@holdfast/client/otel`. Default: none. */
  telemetry?: Telemetry | undefined;
}

/** Options for `semaphore`. The inherited ones are defaults for its acquires. */
export interface SemaphoreOptions extends AcquireOptions {
  /** The total number of permits, from 1 to 1,000,000. Default: the number that the lock policy sets for the name. */
  permits?: number | undefined;
  /** The number of permits that each acquire takes, all at once. Default: 1. */
  take?: number | undefined;
  /** Gives each permit a slot, from 0, which `handle.slots` reports. `take` is then at most 64 (HF-27.10). Default: false. */
  numbered?: boolean | undefined;
  /** Up to 64 slots that numbered permits get if they are free, best first. Default: the lowest free slots. */
  preferSlots?: readonly number[] | undefined;
}

/** Options for `group`. */
export interface GroupOptions {
  /** The text that is shown as the owner of this member's partitions. Default: program, host and PID, or the page's host. */
  member?: string | undefined;
}

/** The options of a call that can only be cancelled. */
export interface CancelOptions {
  signal?: AbortSignal | undefined;
}

/** The options of a campaign, which is always a background acquire. */
export type CampaignOptions = Omit<AcquireOptions, "owner" | "parent" | "background" | "metadata">;

/** Options for `acquireDetached`. */
export interface DetachedOptions extends Omit<AcquireOptions, "owner" | "parent" | "background"> {
  /** How long the grant lasts after it is granted or renewed. Default: 30 s. */
  ttlMs?: number | undefined;
  /**
   * An idempotency key. Calls with the same nonce are one request, even across processes. Default:
   * a random nonce per request.
   */
  nonce?: string | undefined;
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
  /** The number of items per request, from 1 to 1,000. Default: 1,000. */
  pageSize?: number | undefined;
}

/** Options for `close` (HF-11.9). */
export interface CloseOptions {
  /** How long to wait for held locks to be released. It may be Infinity. Default: 10 s. */
  timeoutMs?: number | undefined;
  /** Releases all locks at once instead of waiting, even if their work is still running. Default: false. */
  release?: boolean | undefined;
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
  readonly namespace: string;
  readonly ttlMs: number;
  readonly metadata: string | undefined;
  readonly callTimeoutMs: number;
  readonly safetyMarginMs: number;
  readonly followLeader: boolean;
  readonly trustedHosts: readonly string[];
  readonly logger: Logger | undefined;
  readonly telemetry: Telemetry | undefined;
}

export function resolveConfig(options: ClientOptions): Config {
  const configured: ClientOptions["endpoints"] | undefined = options.endpoints; // JavaScript callers may omit it
  const endpoints = typeof configured === "string" ? [configured] : (configured ?? []);
  if (endpoints.length === 0) {
    throw invalidArgument("endpoints", "at least one is required", { hint: 'endpoints: "http://127.0.0.1:7480"' });
  }
  const ttlMs = checkDuration("ttlMs", options.ttlMs) ?? DEFAULT_TTL_MS;
  const margin = checkDuration("safetyMarginMs", options.safetyMarginMs) ?? 0;
  if (margin < 0 || (margin > 0 && margin >= ttlMs / 2)) {
    throw invalidArgument("safetyMarginMs", `${margin} is out of range for a TTL of ${ttlMs} ms`, {
      limit: "at least 0 and less than half of the TTL",
    });
  }
  return {
    endpoints,
    namespace: options.namespace ?? "",
    ttlMs,
    metadata: options.metadata,
    callTimeoutMs: checkDuration("callTimeoutMs", options.callTimeoutMs) ?? DEFAULT_CALL_TIMEOUT_MS,
    safetyMarginMs: margin,
    followLeader: options.followLeader ?? true,
    trustedHosts: options.trustedHosts ?? [],
    logger: options.logger,
    telemetry: options.telemetry && safeTelemetry(options.telemetry),
  };
}

/** Returns a warning if the TTL is too short to survive a leader failover. */
export function shortTtlWarning(ttlMs: number): string | undefined {
  if (ttlMs >= MIN_RECOMMENDED_TTL_MS) return undefined;
  return `a session with a TTL of ${ttlMs} ms may expire during a leader failover; use at least ${MIN_RECOMMENDED_TTL_MS} ms`;
}

/** Checks that a duration can be encoded. The server checks its range. */
export function checkDuration(field: string, ms: number | undefined): number | undefined {
  if (ms === undefined) return undefined;
  if (typeof ms !== "number" || !Number.isFinite(ms) || Math.abs(ms) > 1e12) {
    throw invalidArgument(field, `expected a duration in milliseconds, got ${String(ms)}`);
  }
  return ms;
}

/** Like `checkDuration`, but accepts Infinity as "no limit". */
export function checkWaitLimit(ms: number | undefined): number | undefined {
  return ms === Number.POSITIVE_INFINITY ? undefined : checkDuration("waitMs", ms);
}

export function closeTimeout({ timeoutMs = DEFAULT_CLOSE_TIMEOUT_MS }: CloseOptions): number {
  if (timeoutMs >= 0) return timeoutMs;
  throw invalidArgument("timeoutMs", `${timeoutMs} is out of range`, { limit: "at least 0" });
}

export function checkPriority(priority: number | undefined): number {
  if (priority === undefined) return 0;
  if (!Number.isInteger(priority) || Math.abs(priority) > 2 ** 31 - 1) {
    throw invalidArgument("priority", `invalid value ${priority}`, { limit: "an integer from -100 to 100" });
  }
  return priority;
}

export function checkMode(mode: Mode): Mode {
  if (!MODES.includes(mode)) {
    throw new HoldfastError("INVALID_MODE", `mode: unknown mode ${JSON.stringify(mode)}`, {
      field: "mode",
      hint: `one of ${MODES.join(", ")}`,
    });
  }
  return mode;
}

/** The parameters of an acquire or conversion, including its client-side cancellation settings. */
export type WaitParams = AcquireParams & {
  readonly hasWaitLimit: boolean;
  readonly signal: AbortSignal | undefined;
};

/** Validates acquire options and applies their defaults. */
export function resolveWait(options: AcquireOptions, declaration = options.declaration): WaitParams {
  const waitMs = checkWaitLimit(options.waitMs);
  return {
    waitMs: waitMs ?? MAX_WAIT_MS,
    hasWaitLimit: waitMs !== undefined,
    priority: checkPriority(options.priority),
    leaseMs: checkDuration("leaseMs", options.leaseMs),
    maxHoldMs: checkDuration("maxHoldMs", options.maxHoldMs),
    minHoldMs: checkDuration("minHoldMs", options.minHoldMs),
    notifyContention: options.notifyContention,
    declaration,
    lockDelayMs: checkDuration("lockDelayMs", options.lockDelayMs) ?? 0,
    onDeadlock: options.onDeadlock ?? "abort-wait",
    metadata: options.metadata ?? "",
    signal: options.signal,
  };
}

/** Merges option objects. Later values override earlier ones unless they are `undefined`. */
export function mergeOptions<T extends object = AcquireOptions>(...options: T[]): T {
  const merged = {} as T;
  for (const source of options) {
    for (const name of Object.keys(source) as (keyof T)[]) if (source[name] !== undefined) merged[name] = source[name];
  }
  return merged;
}

/**
 * Returns the client-side timeout of a wait. A request with a wait limit must fail even if the
 * server, which enforces that limit, is unreachable.
 */
export function requestTimeout(wait: Pick<WaitParams, "hasWaitLimit" | "waitMs">, config: Config): number {
  return wait.hasWaitLimit ? Math.max(0, wait.waitMs) + config.callTimeoutMs : Infinity;
}
