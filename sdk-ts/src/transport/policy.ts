/** The settings for each class of calls. */
import type { Channel } from "../platform/platform.js";
import type { LimiterName } from "./limiter.js";

/** Longer than the 2 s that a node takes to report a missing quorum. */
const ATTEMPT_TIMEOUT_MS = 3000;
const ADMIN_TIMEOUT_MS = 30_000;

/** The channel, timeout and concurrency settings for one class of calls. */
export interface CallPolicy {
  readonly channel: Channel;
  /** Whether calls ignore the circuit breakers and are not counted by them. */
  readonly bypassBreaker: boolean;
  /** The timeout of one attempt, before adaptive scaling. */
  readonly timeoutMs: number;
  /** The cap on the scaled timeout. Default: four times `timeoutMs`. */
  readonly maxTimeoutMs?: number;
  /** Whether to probe the endpoint during the call, whose timeout is too long to detect a hung node. */
  readonly longRunning?: boolean;
  /** The concurrency limiter that `callWithRetry` applies to each attempt. */
  readonly limiter?: LimiterName;
  /** Whether calls go to the configured endpoints, wherever the namespace is (HF-11.30). */
  readonly configuredCluster?: boolean;
  /** Whether calls stay at the session's endpoint instead of following or probing the leader (HF-11.7). */
  readonly sticky?: boolean;
  /** Whether no caller waits for the call, so that it is not worth polling for elections. */
  readonly background?: boolean;
}

/** An attempt takes at most half of the default call timeout, which leaves time for another endpoint. */
export const READ: CallPolicy = {
  channel: "data",
  bypassBreaker: false,
  timeoutMs: ATTEMPT_TIMEOUT_MS,
  maxTimeoutMs: 5000,
  limiter: "reads",
};
export const ADMIN: CallPolicy = {
  channel: "data",
  bypassBreaker: false,
  timeoutMs: ADMIN_TIMEOUT_MS,
  longRunning: true,
};
export const CLUSTER: CallPolicy = { ...ADMIN, configuredCluster: true };
/**
 * Detached acquires, which may wait for up to 24 h. They bypass the breakers, because a waiting
 * call would occupy the only half-open slot.
 */
export const WAIT: CallPolicy = { channel: "data", bypassBreaker: true, timeoutMs: 25 * 3_600_000, longRunning: true };
export const CONTROL: CallPolicy = { channel: "control", bypassBreaker: true, timeoutMs: ATTEMPT_TIMEOUT_MS };
export const DETACHED: CallPolicy = { ...CONTROL, limiter: "detached" };
export const OPEN: CallPolicy = { ...CONTROL, bypassBreaker: false, sticky: true };
export const RENEWAL: CallPolicy = { ...CONTROL, sticky: true, background: true };
export const PROBE: CallPolicy = { ...READ, channel: "control" };
export const BATCH: CallPolicy = { channel: "batch", bypassBreaker: false, timeoutMs: ATTEMPT_TIMEOUT_MS };

/** Limits the wait for a stream's first message, so that a hung stream frees the half-open slot. */
export const STREAM: CallPolicy = { channel: "data", bypassBreaker: false, timeoutMs: 5000 };
