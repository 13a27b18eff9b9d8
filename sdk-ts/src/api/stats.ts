/** Lock statistics (HF-19). */
import { create } from "@bufbuild/protobuf";
import { timestampDate, TimestampSchema } from "@bufbuild/protobuf/wkt";

import * as pb from "../gen/holdfast/v1/stats_pb.js";
import { durationFromProto, durationToProto } from "../protoconv.js";
import { READ } from "../transport/policy.js";
import { checkOptions, checkValue, STRING } from "../validate.js";
import type { Core } from "./core.js";
import type { StatsOptions } from "./options.js";
import * as schemas from "./schemas.js";

/**
 * Says how much of a name's activity the node has kept (HF-19.4).
 *
 * - `EXACT`: counts, totals and maxima are exact, even if they are zero.
 * - `LOWER_BOUND`: the name was tracked for only part of the period.
 * - `UNTRACKED`: the name was not tracked, so the figures are unknown.
 */
export type StatsAccuracy = "EXACT" | "LOWER_BOUND" | "UNTRACKED";

/** Describes how the locks under a prefix were used during a recent period (HF-19). */
export interface Stats {
  /** The node that answered. */
  readonly nodeId: string;
  /** The start of the period, which is rounded down (HF-19.2). */
  readonly startTime: Date;
  /** The end of the period. */
  readonly endTime: Date;
  /** Whether the node lacks the start of the window, as after a restart. */
  readonly truncated: boolean;
  /** Whether names that the caller may not read were left out. */
  readonly restricted: boolean;
  /** All selected locks together. */
  readonly total: LockStats;
  /** The names one level below the prefix that had the most requests. */
  readonly children: readonly LockStats[];
  /** Whether the list of children is certain to be right. */
  readonly childrenExact: boolean;
  /** The locks with the most waiting time, including current waits. */
  readonly mostContended: readonly LockStats[];
  /** Whether the list of contended locks is certain to be right. */
  readonly mostContendedExact: boolean;
  /** The longest of the current grants and of each lock's past grants. */
  readonly longestHolders: readonly HolderStats[];
  /** Whether the list of holders is certain to be right. */
  readonly longestHoldersExact: boolean;
  /** The sessions that made others wait longest; always an estimate. */
  readonly worstBlockers: readonly HolderStats[];
  /** The period in consecutive intervals; empty unless requested. */
  readonly series: readonly StatsInterval[];
}

/** Describes a name together with its descendants. */
export interface LockStats {
  /** The lock name or prefix; empty for the whole namespace. */
  readonly name: string;
  /** The number of grants held now. */
  readonly holders: number;
  /** The number of requests waiting now. */
  readonly waiters: number;
  /** What happened during the period. */
  readonly activity: LockActivity;
  /** For one of the most contended locks, its total waiting time including current waits. */
  readonly waitedMs: number;
}

/** Counts the events of a period (HF-19.1). Check the accuracy before relying on a zero. */
export interface LockActivity {
  /** The accuracy of the other fields. */
  readonly accuracy: StatsAccuracy;
  /** Acquires and conversions, except for retries and errors. */
  readonly requests: number;
  /** Acquires that were granted, including re-entries. */
  readonly acquisitions: number;
  /** Requests that were queued or refused. */
  readonly contended: number;
  /** Requests that found the lock held and did not wait. */
  readonly refused: number;
  /** Waits that reached their wait limit. */
  readonly timeouts: number;
  /** Waits that were cancelled or revoked, or whose session ended. */
  readonly cancellations: number;
  /** Grants whose session, lease or maximum hold time expired. */
  readonly expirations: number;
  /** Grants that an operator revoked. */
  readonly revocations: number;
  /** Deadlocks that were resolved. */
  readonly deadlocks: number;
  /** The length of the longest queue that a request joined. */
  readonly maxQueueLength: number;
  /** The waits that ended, with any outcome. */
  readonly waitTime: DurationStats;
  /** The grants that ended, for any reason. */
  readonly holdTime: DurationStats;
}

/** Summarizes wait or hold times. Percentiles have a relative error of at most 2%. */
export interface DurationStats {
  /** The number of durations; if it is zero, so are the other fields. */
  readonly count: number;
  /** The sum. */
  readonly totalMs: number;
  /** The median. */
  readonly p50Ms: number;
  /** The 90th percentile. */
  readonly p90Ms: number;
  /** The 99th percentile. */
  readonly p99Ms: number;
  /** The longest duration. */
  readonly maxMs: number;
}

/** Describes one of the longest holders or worst blockers (HF-19.5). */
export interface HolderStats {
  /** The lock name. */
  readonly name: string;
  /** The session's principal; empty if authentication is disabled. */
  readonly principal: string;
  /** The holder's session. */
  readonly sessionId: bigint;
  /** The first 256 bytes of the session's metadata. */
  readonly sessionMetadata: string;
  /** The owner key within the session. */
  readonly owner: string;
  /** The ID of the grant. */
  readonly grantId: bigint;
  /** The first 256 bytes of the grant's metadata. */
  readonly metadata: string;
  /** Whether the grant is still held. */
  readonly holding: boolean;
  /** How long the grant was held, which may exceed the window. */
  readonly heldMs: number;
  /** For a blocker, how many times a request waited for it. */
  readonly blockedRequests: number;
  /** For a blocker, the total time for which requests waited for it. */
  readonly blockedTimeMs: number;
}

/** Describes one point of a time series. */
export interface StatsInterval {
  /** The start of the interval. */
  readonly startTime: Date;
  /** The end of the interval. */
  readonly endTime: Date;
  /** What happened during the interval. */
  readonly activity: LockActivity;
}

/** @internal */
export async function getStats(core: Core, prefix: string, options: StatsOptions): Promise<Stats> {
  checkValue("prefix", prefix, STRING);
  checkOptions(options, schemas.STATS);
  const request = create(pb.GetStatsRequestSchema, {
    prefix,
    namespace: core.config.namespace,
    window: durationToProto(options.windowMs ?? 0),
    limit: options.limit ?? 0,
    includeSeries: options.series ?? false,
    stale: options.stale ?? false,
  });
  return statsFromProto(
    await core.call(`stats ${prefix}`, READ, (s, signal) => s.stats.getStats(request, { signal }), options.signal),
  );
}

function statsFromProto(m: pb.GetStatsResponse): Stats {
  return {
    nodeId: m.nodeId,
    startTime: timeFromProto(m.startTime),
    endTime: timeFromProto(m.endTime),
    truncated: m.truncated,
    restricted: m.restricted,
    total: lockStatsFromProto(m.total),
    children: m.children.map(lockStatsFromProto),
    childrenExact: m.childrenExact,
    mostContended: m.mostContended.map(lockStatsFromProto),
    mostContendedExact: m.mostContendedExact,
    longestHolders: m.longestHolders.map(holderStatsFromProto),
    longestHoldersExact: m.longestHoldersExact,
    worstBlockers: m.worstBlockers.map(holderStatsFromProto),
    series: m.series.map(statsIntervalFromProto),
  };
}

function lockStatsFromProto(m = create(pb.LockStatsSchema)): LockStats {
  return {
    name: m.name,
    holders: Number(m.holders),
    waiters: Number(m.waiters),
    activity: lockActivityFromProto(m.activity),
    waitedMs: durationFromProto(m.waited),
  };
}

function lockActivityFromProto(m = create(pb.LockActivitySchema)): LockActivity {
  return {
    accuracy: statsAccuracyFromProto(m.accuracy),
    requests: Number(m.requests),
    acquisitions: Number(m.acquisitions),
    contended: Number(m.contended),
    refused: Number(m.refused),
    timeouts: Number(m.timeouts),
    cancellations: Number(m.cancellations),
    expirations: Number(m.expirations),
    revocations: Number(m.revocations),
    deadlocks: Number(m.deadlocks),
    maxQueueLength: Number(m.maxQueueLength),
    waitTime: durationStatsFromProto(m.waitTime),
    holdTime: durationStatsFromProto(m.holdTime),
  };
}

function durationStatsFromProto(m = create(pb.DurationStatsSchema)): DurationStats {
  return {
    count: Number(m.count),
    totalMs: durationFromProto(m.total),
    p50Ms: durationFromProto(m.p50),
    p90Ms: durationFromProto(m.p90),
    p99Ms: durationFromProto(m.p99),
    maxMs: durationFromProto(m.max),
  };
}

function holderStatsFromProto(m: pb.HolderStats): HolderStats {
  return {
    name: m.name,
    principal: m.principal,
    sessionId: m.sessionId,
    sessionMetadata: m.sessionMetadata,
    owner: m.owner,
    grantId: m.grantId,
    metadata: m.metadata,
    holding: m.holding,
    heldMs: durationFromProto(m.held),
    blockedRequests: Number(m.blockedRequests),
    blockedTimeMs: durationFromProto(m.blockedTime),
  };
}

function statsIntervalFromProto(m: pb.StatsInterval): StatsInterval {
  return {
    startTime: timeFromProto(m.startTime),
    endTime: timeFromProto(m.endTime),
    activity: lockActivityFromProto(m.activity),
  };
}

function statsAccuracyFromProto(accuracy: pb.StatsAccuracy): StatsAccuracy {
  if (accuracy === pb.StatsAccuracy.EXACT) return "EXACT";
  return accuracy === pb.StatsAccuracy.LOWER_BOUND ? "LOWER_BOUND" : "UNTRACKED";
}

function timeFromProto(time = create(TimestampSchema)): Date {
  return timestampDate(time);
}
