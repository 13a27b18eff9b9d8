/** Reads and observes the leader and the candidates of an election. */
import { HoldfastError } from "../errors.js";
import type { HolderInfo, Leader, LockEvent } from "../types.js";
import { checkOptions } from "../validate.js";
import type { Core } from "./core.js";
import type { CancelOptions, ReadOptions } from "./options.js";
import { getLock, watch } from "./reads.js";
import * as schemas from "./schemas.js";

/** The events with which a grant can begin or cease to lead. A new value is reported as `CONVERTED` (HF-5.7). */
const GRANT_EVENTS: ReadonlySet<string> = new Set(["GRANTED", "CONVERTED", "RELEASED", "EXPIRED", "REVOKED"]);

/** Returns the outermost exclusive holder of a lock. */
async function leadingHolder(core: Core, name: string, options: ReadOptions): Promise<HolderInfo | undefined> {
  const info = await getLock(core, name, options);
  const holders = info.holders.filter((holder) => holder.mode === "exclusive" && !holder.implied);
  return holders.find((holder) => !holders.some((other) => holder.parentGrantIds.includes(other.grant.id)));
}

function toLeader({ metadata, grant, sessionId }: HolderInfo): Leader {
  return { vacant: false, value: metadata, token: grant.token, sessionId };
}

export async function leader(core: Core, name: string, options: ReadOptions): Promise<Leader | undefined> {
  const holder = await leadingHolder(core, name, options);
  return holder && toLeader(holder);
}

export async function candidates(core: Core, name: string, options: ReadOptions): Promise<string[]> {
  const { waiters } = await getLock(core, name, options);
  return waiters.filter((waiter) => waiter.mode === "exclusive" && waiter.converts === 0n).map((waiter) => waiter.metadata);
}

/** Watches an election's lock and rereads the leader whenever it may have changed. */
export async function* observe(core: Core, name: string, options: CancelOptions): AsyncGenerator<Leader, void, undefined> {
  checkOptions(options, schemas.CANCELLABLE);
  let reported: HolderInfo | undefined; // undefined at first and during a vacancy
  for (;;) {
    try {
      for await (const e of watch(core, name, options)) {
        if (!mayChangeLeader(e, name, reported)) continue;
        const current = await leadingHolder(core, name, options);
        if (!isNews(current, reported)) continue;
        reported = current;
        yield current === undefined ? { vacant: true, value: "", token: 0n, sessionId: 0n } : toLeader(current);
      }
    } catch (e) {
      if (options.signal?.aborted) throw e;
      // After missed events or an outage, restart the watch. Its first event triggers a new read.
      if (!HoldfastError.is(e, "COMPACTED") && !(e instanceof HoldfastError && e.unavailable)) throw e;
    }
  }
}

/** An observer that lags behind skips the events of earlier leaders. */
function mayChangeLeader(e: LockEvent, name: string, reported: HolderInfo | undefined): boolean {
  if (e.kind === "PROGRESS" || e.kind === "MOVED") return true;
  if (!GRANT_EVENTS.has(e.kind) || !e.claims.some((claim) => claim.name === name)) return false;
  if (e.kind === "GRANTED") return e.token > (reported?.grant.token ?? 0n);
  return reported === undefined ? e.kind === "CONVERTED" : e.token >= reported.grant.token;
}

function isNews(current: HolderInfo | undefined, reported: HolderInfo | undefined): boolean {
  if (current === undefined || reported === undefined) return current !== reported;
  // A grant that is nested in the leader's shares its token and may outlast it, but its metadata is not a new value.
  const proclaimed = current.grant.id === reported.grant.id && current.metadata !== reported.metadata;
  return proclaimed || current.grant.token > reported.grant.token;
}
