/** The options that each call accepts. Ranges are checked by the server. */
import type { Claim } from "../types.js";
import { BOOLEAN, hasMethod, INTEGER, omit, oneOf, type Rule, type Schema, STRING, withMethods } from "../validate.js";
import type { AcquireOptions, ConvertOptions, RenewOptions } from "./interfaces.js";
import type {
  ClientOptions,
  CloseOptions,
  DetachedOptions,
  GroupOptions,
  ListOptions,
  ReadOptions,
  SemaphoreOptions,
  WatchOptions,
} from "./options.js";

const MILLISECONDS: Rule = { expected: "a number of milliseconds", accepts: (v) => typeof v === "number" };
const COUNT: Rule = {
  expected: "an integer from 1 to 1000000",
  accepts: (v) => typeof v === "number" && Number.isInteger(v) && v > 0 && v < 2 ** 31,
};

const SLOTS: Rule = {
  expected: "an array of integers from 0 to 999999",
  accepts: (v) => Array.isArray(v) && Array.from(v).every((slot) => slot === 0 || COUNT.accepts(slot)),
};

export const CLIENT: Schema<ClientOptions> = {
  endpoints: {
    expected: "a URL string or an array of them",
    accepts: (v) => [v].flat().every((e) => STRING.accepts(e)),
  },
  namespace: STRING,
  ttlMs: MILLISECONDS,
  metadata: STRING,
  callTimeoutMs: MILLISECONDS,
  safetyMarginMs: MILLISECONDS,
  followLeader: BOOLEAN,
  authToken: { expected: "a string or a function", accepts: (v) => typeof v === "string" || typeof v === "function" },
  insecureAuth: BOOLEAN,
  trustedHosts: { expected: "an array of strings", accepts: (v) => Array.isArray(v) && v.every((e) => STRING.accepts(e)) },
  logger: {
    expected: "an object with an info, warn or error method",
    accepts: (v) => ["info", "warn", "error"].some((level) => hasMethod(v, level)),
  },
  telemetry: withMethods("the result of openTelemetry()", "acquire", "lost", "released"),
};

export const CANCELLABLE: Schema<{ signal: unknown }> = {
  // As for `fetch`, null means no signal.
  signal: { expected: "an AbortSignal", accepts: (v) => v === null || hasMethod(v, "addEventListener") },
};

export const CONVERT: Schema<ConvertOptions> = {
  waitMs: MILLISECONDS,
  priority: INTEGER,
  onDeadlock: oneOf("abort-wait", "release-owner"),
  parent: withMethods("a Handle or a BorrowedGrant", "within", "check"),
  ...CANCELLABLE,
};

export const ACQUIRE: Schema<AcquireOptions> = {
  ...CONVERT,
  leaseMs: MILLISECONDS,
  maxHoldMs: MILLISECONDS,
  minHoldMs: MILLISECONDS,
  notifyContention: BOOLEAN,
  cached: BOOLEAN,
  declaration: withMethods("the result of client.declare()", "run"),
  lockDelayMs: MILLISECONDS,
  background: BOOLEAN,
  metadata: STRING,
  owner: withMethods("an Owner, such as client.owner()", "lock", "belongsTo"),
};

export const TRY_ACQUIRE = omit(ACQUIRE, "waitMs");
export const OWNER_LOCK = omit(ACQUIRE, "owner", "parent", "background");
export const CAMPAIGN = omit(ACQUIRE, "owner", "parent", "background", "metadata");
export const DETACHED: Schema<DetachedOptions> = { ...CAMPAIGN, metadata: STRING, ttlMs: MILLISECONDS, nonce: STRING };
export const CLAIM: Schema<Claim> = { name: STRING, mode: STRING, permits: COUNT, take: COUNT, numbered: BOOLEAN, slots: SLOTS };
export const SEMAPHORE: Schema<SemaphoreOptions> = {
  ...ACQUIRE,
  permits: COUNT,
  take: COUNT,
  numbered: BOOLEAN,
  preferSlots: SLOTS,
};
export const GROUP: Schema<GroupOptions> = { member: STRING };
export const RENEW: Schema<RenewOptions> = { leaseMs: MILLISECONDS, minHoldMs: MILLISECONDS, ...CANCELLABLE };
export const REQUEST_RELEASE: Schema<{ revokeAfterMs: unknown }> = { revokeAfterMs: MILLISECONDS };
export const READ: Schema<ReadOptions> = { stale: BOOLEAN, ...CANCELLABLE };
export const LIST: Schema<ListOptions> = { ...READ, pageSize: INTEGER };
export const WATCH: Schema<WatchOptions> = { cursor: STRING, ...CANCELLABLE };
export const CLOSE: Schema<CloseOptions> = { timeoutMs: MILLISECONDS, release: BOOLEAN };
