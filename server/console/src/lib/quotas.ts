import type { Quota } from "@gen/auth_pb";
import { formatBytes, formatCount } from "./format";

/** The namespace or the principal that a quota limits. */
export type QuotaSubject = Pick<Quota, "namespace" | "principal">;

export const LIMITS = [
  { field: "maxSessions", title: "Sessions", usage: "sessions", format: formatCount },
  { field: "maxGrants", title: "Grants", usage: "grants", format: formatCount },
  { field: "maxWaiters", title: "Waiters", usage: "waiters", format: formatCount },
  { field: "maxWatches", title: "Watches", usage: undefined, format: formatCount },
  { field: "maxBytes", title: "State size", usage: "bytes", format: formatBytes },
  { field: "rate", title: "Operations/s", usage: undefined, format: formatCount },
  { field: "burst", title: "Burst", usage: undefined, format: formatCount },
] as const;

export type LimitField = (typeof LIMITS)[number]["field"];

/** Returns a limit, or 0 if there is none. */
export const limitOf = (quota: Quota | undefined, field: LimitField) =>
  BigInt(quota?.[field] || (field === "burst" && quota?.rate) || 0);

export const findQuota = (quotas: Quota[], { namespace, principal }: QuotaSubject) =>
  quotas.find((quota) => quota.namespace === namespace && quota.principal === principal);

/** Returns a subject's own quota, or else the default. The two are never merged (HF-16.1). */
export const effectiveQuota = (quotas: Quota[], subject: QuotaSubject) =>
  findQuota(quotas, subject) ??
  findQuota(quotas, subject.namespace ? { namespace: "*", principal: "" } : { namespace: "", principal: "*" });

/** Returns the limits of a subject that differ between two lists of quotas. */
export const changedLimits = (before: Quota[], after: Quota[], subject: QuotaSubject) =>
  LIMITS.map((limit) => ({
    ...limit,
    from: limitOf(effectiveQuota(before, subject), limit.field),
    to: limitOf(effectiveQuota(after, subject), limit.field),
  })).filter(({ from, to }) => from !== to);
