/** The `Work` command: a partition group, `lead` or `under`, all with the same function. See conformance/PROTOCOL.md. */
import { once } from "node:events";

import * as node from "@holdfast/client";
import type * as web from "@holdfast/client/web";

import { environment } from "./environment.js";
import { type Work, WorkKind } from "./gen/holdfast/conformance/v1/driver_pb.js";
import { type Row, row } from "./rows.js";

/** The error with which `Proceed` makes a function fail. */
export class WorkFailure extends Error {}

interface WorkContext {
  readonly client: node.Client | web.Client;
  readonly election: node.Election;
  readonly signal: AbortSignal;
  /** Resolves to `Proceed.fail`. */
  readonly proceeded: Promise<boolean>;
  readonly emit: (row: Row) => void;
}

export async function work(w: Work, { client, election, signal, proceeded, emit }: WorkContext): Promise<void> {
  const fn = async (grant: node.BorrowedGrant, partition = 0): Promise<void> => {
    const { token } = grant;
    const aborted = once(grant.signal, "abort").then(() => undefined);
    const inner = w.reenter === "" ? "" : await reenter(client, w.reenter, grant);
    emit(row({ what: "started", partition, token, time_ms: environment.wallNow(), inner }));
    const fail = await Promise.race([proceeded, aborted]);
    if (fail === undefined) await environment.sleep(w.lingerMs);
    emit(row({ what: "stopped", partition, token, time_ms: environment.wallNow() }));
    if (fail) throw new WorkFailure("the runner made the function fail");
    if (fail === undefined && w.kind !== WorkKind.UNDER) grant.signal.throwIfAborted();
  };
  if (w.kind === WorkKind.LEAD) await election.lead(w.value, { signal }, fn);
  else if (w.kind === WorkKind.UNDER) await client.under(w.name, { signal }, fn);
  else await client.group(w.name, w.partitions, { member: w.value || undefined }).run({ signal }, (partition, h) => fn(h, partition));
}

/** Returns the token of a nested lock, or the reason of its failure. Browsers have no async context, and pass the parent. */
async function reenter(client: node.Client | web.Client, name: string, parent: node.BorrowedGrant): Promise<string> {
  const lock = "reentrantLock" in client ? client.reentrantLock(name) : client.lock(name, { parent });
  try {
    return await lock.using({ waitMs: 0 }, (handle) => String(handle.token));
  } catch (e) {
    if (node.HoldfastError.is(e)) return e.reason;
    throw e;
  }
}
