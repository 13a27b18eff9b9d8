/** Read-only calls: lock state, paginated lists, watches and election leaders. */
import { create } from "@bufbuild/protobuf";

import { eventIn, explanationIn, lockIn, sessionIn } from "./convert.js";
import type { Core } from "./core.js";
import { HoldfastError, retryable } from "./errors.js";
import {
  type ExplainWaitRequest,
  GetLockRequestSchema,
  ListLocksRequestSchema,
  WatchLocksRequestSchema,
} from "./gen/holdfast/v1/lock_pb.js";
import { ListSessionsRequestSchema } from "./gen/holdfast/v1/session_pb.js";
import type { ListOptions, ReadOptions, WatchOptions } from "./options.js";
import { Limit, pause, sleep } from "./retry.js";
import * as schemas from "./schemas.js";
import { READ } from "./transport.js";
import type { Explanation, Leader, LockEvent, LockInfo, SessionInfo } from "./types.js";
import { checkOptions, checkValue, STRING } from "./validate.js";

export async function getLock(core: Core, name: string, o: ReadOptions): Promise<LockInfo> {
  checkValue("name", name, STRING);
  checkOptions(o, schemas.READ);
  const { namespace } = core.config;
  const request = create(GetLockRequestSchema, { name, namespace, stale: o.stale ?? false });
  const answer = await core.call(
    `get ${name}`,
    READ,
    (s, signal) => s.lock.getLock(request, { signal }),
    o.signal,
  );
  return lockIn(answer.lock);
}

export async function explain(
  core: Core,
  request: ExplainWaitRequest,
  o: ReadOptions,
): Promise<Explanation> {
  checkOptions(o, schemas.READ);
  request.stale = o.stale ?? false;
  const answer = await core.call(
    "explain",
    READ,
    (s, signal) => s.lock.explainWait(request, { signal }),
    o.signal,
  );
  return explanationIn(answer);
}

export async function* listLocks(
  core: Core,
  prefix: string,
  o: ListOptions,
): AsyncGenerator<LockInfo, void, undefined> {
  checkValue("prefix", prefix, STRING);
  checkOptions(o, schemas.LIST);
  const request = create(ListLocksRequestSchema, {
    prefix,
    namespace: core.config.namespace,
    pageSize: o.pageSize ?? 0,
    stale: o.stale ?? false,
  });
  do {
    const answer = await core.call(
      `list ${prefix}`,
      READ,
      (s, signal) => s.lock.listLocks(request, { signal }),
      o.signal,
    );
    for (const lock of answer.locks) yield lockIn(lock);
    request.pageToken = answer.nextPageToken;
  } while (request.pageToken !== "");
}

export async function* listSessions(
  core: Core,
  o: ListOptions,
): AsyncGenerator<SessionInfo, void, undefined> {
  checkOptions(o, schemas.LIST);
  const request = create(ListSessionsRequestSchema, {
    namespace: core.config.namespace,
    pageSize: o.pageSize ?? 0,
    stale: o.stale ?? false,
  });
  do {
    const answer = await core.call(
      "list sessions",
      READ,
      (s, signal) => s.session.listSessions(request, { signal }),
      o.signal,
    );
    for (const session of answer.sessions) yield sessionIn(session);
    request.pageToken = answer.nextPageToken;
  } while (request.pageToken !== "");
}

/** Streams lock events, resuming from the last cursor after each retryable failure. */
export async function* watch(
  core: Core,
  prefix: string,
  o: WatchOptions,
): AsyncGenerator<LockEvent, void, undefined> {
  checkValue("prefix", prefix, STRING);
  checkOptions(o, schemas.WATCH);
  const { transport } = core;
  const request = create(WatchLocksRequestSchema, {
    prefix,
    namespace: core.config.namespace,
    cursor: o.cursor ?? "",
  });
  const limit = new Limit(Infinity, [o.signal, core.life.signal]);
  let failures = 0;
  try {
    for (;;) {
      let failure: unknown;
      try {
        const stream = transport.stream(
          "data",
          (s, signal) => s.lock.watchLocks(request, { signal }),
          limit.signal,
        );
        for await (const event of stream) {
          failures = 0;
          if (event.cursor !== "") request.cursor = event.cursor;
          yield eventIn(event);
        }
      } catch (e) {
        failure = e;
        if (limit.signal.aborted || !retryable(e)) throw e;
      }
      await sleep(pause(++failures, failure), limit.signal);
    }
  } catch (e) {
    throw limit.blame(e, `watch ${prefix}`, undefined);
  } finally {
    limit.done();
  }
}

/** Returns the leader of an election, which is the outermost exclusive holder of its lock. */
export async function leader(core: Core, name: string, o: ReadOptions): Promise<Leader | undefined> {
  const info = await getLock(core, name, o);
  const holders = info.holders.filter((holder) => holder.mode === "exclusive" && !holder.implied);
  const h = holders.find((holder) => !holders.some((other) => holder.parentGrantIds.includes(other.grant.id)));
  return h && { value: h.metadata, token: h.grant.token, sessionId: h.sessionId };
}

/** Watches an election's lock and rereads the leader whenever it may have changed. */
export async function* observe(
  core: Core,
  name: string,
  o: { signal?: AbortSignal | undefined },
): AsyncGenerator<Leader, void, undefined> {
  checkOptions(o, schemas.CANCELLABLE);
  let last = 0n;
  for (;;) {
    try {
      for await (const e of watch(core, name, o)) {
        const later = (e.kind === "GRANTED" || e.kind === "CONVERTED") && e.token > last;
        if (e.kind !== "PROGRESS" && !(later && e.claims.some((c) => c.name === name))) continue;
        const found = await leader(core, name, o);
        if (found === undefined || found.token <= last) continue;
        last = found.token;
        yield found;
      }
    } catch (e) {
      if (o.signal?.aborted) throw e;
      // After missed events or an outage, restart the watch. Its first event triggers a new read.
      if (!HoldfastError.is(e, "COMPACTED") && !(e instanceof HoldfastError && e.unavailable)) throw e;
    }
  }
}
