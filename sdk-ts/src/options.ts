/** What may be asked for, and what happens if it is not. */
import { HoldfastError, invalid } from "./errors.js";
import type { Handle } from "./handle.js";
import type { Asked } from "./hold.js";
import type { Logger } from "./logger.js";
import type { Owner } from "./owner.js";
import type { Telemetry } from "./telemetry.js";
import { MODES, type DeadlockAction, type Mode } from "./types.js";

const TTL = 30_000;
/** Below it a fail-over may end the session. */
const TTL_SURVIVES = 5000;
const CALL_TIMEOUT = 10_000;
/** The longest wait the service allows; a wait without a limit is asked for again after it. */
const WAIT_MOST = 24 * 3_600_000;

/** The options of a client. Times are in milliseconds. */
export interface ClientOptions {
  /** Base URLs of the nodes, such as `http://127.0.0.1:7480`. Names are resolved again after failures. */
  endpoints: string | readonly string[];
  /** Names in different namespaces have nothing to do with each other. Default: `default`. */
  namespace?: string | undefined;
  /** How long the session outlives its last renewal, 1 s to 24 h. Default: 30 s. */
  ttlMs?: number | undefined;
  /** Shown to those who list sessions, at most 4 KiB. */
  metadata?: string | undefined;
  /** For calls that do not wait for a lock, and for opening the session. Default: 10 s. Operators have 30 s at least. */
  callTimeoutMs?: number | undefined;
  /** Count locks as lost this much earlier than the rules demand. Default: 0. */
  safetyMarginMs?: number | undefined;
  /** Go to the leader's own address; to one that is not among the endpoints once it has answered a check.
   * Turn it off if all calls have to pass a proxy. Default: true. */
  followLeader?: boolean | undefined;
  /** Where people are told; `console` is one. Default: nowhere. */
  logger?: Logger | undefined;
  /** What is told to OpenTelemetry: `openTelemetry()` of `@holdfast/client/otel`. Default: nothing. */
  telemetry?: Telemetry | undefined;
}

/** How long to wait for a lock, for whom, and what to hold it with. Times are in milliseconds. */
export interface AcquireOptions extends ConvertOptions {
  /** The grant ends unless `handle.renew()` is called: a timed lock. Default: none. */
  leaseMs?: number | undefined;
  /** The grant ends then, whatever is renewed. Default: none. */
  maxHoldMs?: number | undefined;
  /** Keep the names shut for so long if the grant ends uncleanly, up to 60 s. Default: 0. */
  lockDelayMs?: number | undefined;
  /**
   * If false, the acquire waits like an unrelated caller, even for the locks of its own scope. It overrides
   * `owner` and `parent` (HF-11.5). Default: true.
   */
  reentrant?: boolean | undefined;
  /** Shown to those who look, at most 4 KiB. */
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

/** How long to wait for a lock, and what to hold it with, when no client keeps it. */
export interface DetachedOptions extends Omit<AcquireOptions, "owner" | "parent" | "reentrant"> {
  /** How long the grant lives, from when it was given or last renewed. Default: 30 s. */
  ttlMs?: number | undefined;
  /** With it a retry is the same request, even from another process. Default: one for each request. */
  nonce?: string | undefined;
}

/** How long to wait for another mode. */
export interface ConvertOptions {
  /** How long to wait in the queue; without it, until it is cancelled. */
  waitMs?: number | undefined;
  /** -100 to 100, higher goes first. Default: 0. */
  priority?: number | undefined;
  /** What happens if this is the victim of a deadlock. Default: `abort-wait`. */
  onDeadlock?: DeadlockAction | undefined;
  /**
   * The handle of the inner scope that converts an outer lock. The conversion does not wait for it (HF-5.4).
   * Default: the enclosing `using` or `within` in Node, none in browsers.
   */
  parent?: Handle | undefined;
  /** Ends the wait when it is aborted: `CANCELLED`, with the signal's reason as the cause. */
  signal?: AbortSignal | undefined;
}

/** Options of calls that only look. */
export interface ReadOptions {
  /** Answer at once from the state of the node that is asked, which may lag; also without a quorum. */
  stale?: boolean | undefined;
  signal?: AbortSignal | undefined;
}

/** Options of lists. */
export interface ListOptions extends ReadOptions {
  /** How many are fetched at a time, 1 to 1000. Default: 100. */
  pageSize?: number | undefined;
}

/** Options of a watch. */
export interface WatchOptions {
  /** Of the last event that was seen: go on after it. */
  cursor?: string | undefined;
  signal?: AbortSignal | undefined;
}

/** The options of a client with nothing left open. */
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
  const given: ClientOptions["endpoints"] | undefined = o.endpoints; // JavaScript may lack them
  const endpoints = typeof given === "string" ? [given] : (given ?? []);
  if (endpoints.length === 0) {
    throw invalid("endpoints", "none given", { hint: 'endpoints: "http://127.0.0.1:7480"' });
  }
  const ttlMs = time("ttlMs", o.ttlMs) ?? TTL;
  const margin = time("safetyMarginMs", o.safetyMarginMs) ?? 0;
  if (margin < 0 || (margin > 0 && margin >= ttlMs / 2)) {
    throw invalid("safetyMarginMs", `${margin} with a ttl of ${ttlMs}`, {
      limit: "at least 0 and below half of the ttl",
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

/** What to say about a ttl that is short; undefined if it is not. */
export function shortTtl(ttlMs: number): string | undefined {
  if (ttlMs >= TTL_SURVIVES) return undefined;
  return `a session with a ttl of ${ttlMs} ms does not survive a fail-over of the server; at least ${TTL_SURVIVES} ms are advised`;
}

/** A time that was given must be a number; whether it is in range is for the server to say. */
export function time(field: string, ms: number | undefined): number | undefined {
  if (ms === undefined) return undefined;
  if (typeof ms !== "number" || !Number.isFinite(ms) || Math.abs(ms) > 1e12) {
    throw invalid(field, `${String(ms)} is not a time in milliseconds`);
  }
  return ms;
}

/** A wait limit; none if it is infinite. */
export function waitLimit(ms: number | undefined): number | undefined {
  return ms === Number.POSITIVE_INFINITY ? undefined : time("waitMs", ms);
}

export function priority(p: number | undefined): number {
  if (p === undefined) return 0;
  if (!Number.isInteger(p) || Math.abs(p) > 2 ** 31 - 1) {
    throw invalid("priority", `${p} is not a priority`, { limit: "a whole number, -100 to 100" });
  }
  return p;
}

export function mode(m: Mode): Mode {
  if (!MODES.includes(m)) {
    throw new HoldfastError("INVALID_MODE", `mode: ${JSON.stringify(m)} is not a mode`, {
      field: "mode",
      hint: `one of ${MODES.join(", ")}`,
    });
  }
  return m;
}

/** What an acquire asks for, and when its caller goes. */
export type Wait = Asked & {
  readonly limited: boolean;
  readonly signal: AbortSignal | undefined;
};

/** The options of a wait with nothing left open. */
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

/** Options over their defaults, the last ones first. What is `undefined` was not given. */
export function joined<T extends object = AcquireOptions>(...options: T[]): T {
  return Object.fromEntries(options.flatMap(Object.entries).filter(([, value]) => value !== undefined)) as T;
}

/** How long the outcome of a wait is awaited; one with a limit must not hang because no node answers. */
export function patienceOf(wait: Pick<Wait, "limited" | "waitMs">, config: Config): number {
  return wait.limited ? Math.max(0, wait.waitMs) + config.callTimeoutMs : Infinity;
}
