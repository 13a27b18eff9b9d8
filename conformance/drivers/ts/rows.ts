/** Formats SDK results as the rows of strings that the conformance runner compares. */
import type { Client, Explanation, Leader, LockEvent, LockInfo, Mode, SessionInfo } from "@holdfast/client/web";

import { type Look, LookKind } from "./gen/holdfast/conformance/v1/driver_pb.js";

const MODES: Record<Mode, string> = {
  exclusive: "X",
  shared: "S",
  "intention-shared": "IS",
  "intention-exclusive": "IX",
  "shared-intention-exclusive": "SIX",
};

export const formatMode = (mode: Mode): string => MODES[mode];

/** Expands a mode abbreviation. Unknown text is passed through to test the SDK's validation. */
export function parseMode(text: string): Mode {
  const found = Object.entries(MODES).find(([, short]) => short === text);
  return (found?.[0] ?? text) as Mode;
}

export interface Row {
  cells: Record<string, string>;
}

/** Builds a row, omitting cells that are empty, zero or false. */
export function row(cells: Record<string, string | number | bigint | boolean>): Row {
  const nonEmpty = Object.entries(cells).filter(([, value]) => Boolean(value));
  return { cells: Object.fromEntries(nonEmpty.map(([name, value]) => [name, String(value)])) };
}

/** Executes a read-only command. */
export async function read(client: Client, l: Look, signal: AbortSignal): Promise<Row[]> {
  const { name, stale, pageSize } = l;
  const paging = pageSize === undefined ? {} : { pageSize };
  switch (l.kind) {
    case LookKind.LOCK:
      return lockRows(await client.getLock(name, { stale, signal }));
    case LookKind.LOCKS:
      return await collectRows(client.listLocks(name, { stale, signal, ...paging }), lockRows);
    case LookKind.SESSIONS:
      return await collectRows(client.listSessions({ stale, signal, ...paging }), sessionRows);
    case LookKind.EXPLAIN:
      return explanationRows(await client.explainLock(name, { stale, signal }));
    case LookKind.LEADER: {
      const leader = await client.election(name).leader({ stale, signal });
      return leader === undefined ? [] : [leaderRow(leader)];
    }
    case LookKind.CANDIDATES: {
      const values = await client.election(name).candidates({ stale, signal });
      return values.map((value, i) => row({ what: "candidate", value, position: i + 1 }));
    }
    default:
      return [row({ what: "session", session: await client.sessionId() })];
  }
}

async function collectRows<T>(items: AsyncIterable<T>, rows: (item: T) => Row[]): Promise<Row[]> {
  const found: Row[] = [];
  for await (const item of items) found.push(...rows(item));
  return found;
}

function lockRows(l: LockInfo): Row[] {
  const { name, holdersTotal: holders, waitersTotal: waiters } = l;
  const state = { permits: l.permits, taken: l.permitsTaken, frozen: l.freeze !== undefined };
  const counts = { holders, waiters, tombstones: l.tombstones.length, covered: l.coveredBy.length };
  const rows = [row({ what: "lock", name, ...counts, ...state })];
  for (const { sessionId: session, owner, mode, metadata, implied, grant, principal } of l.holders) {
    const { id, token, depth, cached } = grant;
    const cells = { name, session, owner, mode: formatMode(mode), token, grant: id, depth, cached };
    rows.push(row({ what: "holder", ...cells, metadata, implied, principal }));
  }
  for (const { sessionId: session, owner, mode, metadata, position, priority, converts, principal } of l.waiters) {
    const cells = { name, session, owner, mode: formatMode(mode), position, priority };
    rows.push(row({ what: "waiter", ...cells, metadata, converts, principal }));
  }
  for (const { mode, grantId: grant, minHold } of l.tombstones) {
    rows.push(row({ what: "tombstone", name, mode: formatMode(mode), grant, min_hold: minHold }));
  }
  return rows;
}

function sessionRows(s: SessionInfo): Row[] {
  const { id: session, namespace, metadata, ttlMs: ttl_ms, grants, waiting, principal } = s;
  return [row({ what: "session", session, namespace, metadata, ttl_ms, grants, waiting, principal })];
}

function explanationRows({ waiting, waiter, steps }: Explanation): Row[] {
  const rows: Row[] = [];
  if (waiting && waiter !== undefined) {
    const { sessionId: session, mode, position } = waiter;
    rows.push(row({ what: "waiter", session, mode: formatMode(mode), position }));
  }
  for (const { distance, blocker, sessionAtRisk: at_risk } of steps) {
    rows.push(row({ what: "step", distance, ...blockerCells(blocker), at_risk }));
  }
  return rows;
}

type Blocker = Explanation["steps"][number]["blocker"];

export function blockerCells({ kind, name, mode, sessionId, grantId }: Blocker): Parameters<typeof row>[0] {
  return { kind, name, mode: formatMode(mode), session: sessionId, grant: grantId };
}

export function leaderRow({ value, token, sessionId: session, vacant }: Leader): Row {
  return row({ what: "leader", value, token, session, vacant });
}

export function eventRow(e: LockEvent): Row {
  const { kind, sessionId: session, grantId: grant, token, outcome, ended, cursor } = e;
  const claims = e.claims.map((c) => `${c.name}:${formatMode(c.mode)}`).join(",");
  return row({ what: "event", kind, claims, session, grant, token, outcome, ended, cursor });
}
