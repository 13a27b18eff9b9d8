/** Read-only calls: lock state, paginated lists and watches. */
import { create } from "@bufbuild/protobuf";

import { HoldfastError, isRetryable } from "../errors.js";
import {
  type ExplainWaitRequest,
  GetLockRequestSchema,
  ListLocksRequestSchema,
  WatchLocksRequestSchema,
} from "../gen/holdfast/v1/lock_pb.js";
import { ListSessionsRequestSchema } from "../gen/holdfast/v1/session_pb.js";
import { Deadline, sleep } from "../platform/abort.js";
import { eventFromProto, explanationFromProto, lockFromProto, sessionFromProto } from "../protoconv.js";
import { READ } from "../transport/policy.js";
import { retryDelay } from "../transport/retry.js";
import type { Transport } from "../transport/transport.js";
import type { Explanation, LockEvent, LockInfo, SessionInfo } from "../types.js";
import { checkOptions, checkValue, STRING } from "../validate.js";
import type { Core } from "./core.js";
import type { ListOptions, ReadOptions, WatchOptions } from "./options.js";
import * as schemas from "./schemas.js";

/** Also the default, because each page costs a round trip to a majority of the nodes. */
const MAX_PAGE_SIZE = 1000;

export async function getLock(core: Core, name: string, options: ReadOptions): Promise<LockInfo> {
  checkValue("name", name, STRING);
  checkOptions(options, schemas.READ);
  const { namespace } = core.config;
  const request = create(GetLockRequestSchema, { name, namespace, stale: options.stale ?? false });
  const response = await core.call(
    `get ${name}`,
    READ,
    (s, signal) => s.lock.getLock(request, { signal }),
    options.signal,
  );
  return lockFromProto(response.lock);
}

export async function explain(core: Core, request: ExplainWaitRequest, options: ReadOptions): Promise<Explanation> {
  checkOptions(options, schemas.READ);
  request.stale = options.stale ?? false;
  const response = await core.call(
    "explain",
    READ,
    (s, signal) => s.lock.explainWait(request, { signal }),
    options.signal,
  );
  return explanationFromProto(response);
}

export async function* listLocks(
  core: Core,
  prefix: string,
  options: ListOptions,
): AsyncGenerator<LockInfo, void, undefined> {
  checkValue("prefix", prefix, STRING);
  checkOptions(options, schemas.LIST);
  const request = create(ListLocksRequestSchema, {
    prefix,
    namespace: core.config.namespace,
    pageSize: options.pageSize ?? MAX_PAGE_SIZE,
    stale: options.stale ?? false,
  });
  do {
    const response = await core.call(
      `list ${prefix}`,
      READ,
      (s, signal) => s.lock.listLocks(request, { signal }),
      options.signal,
    );
    for (const lock of response.locks) yield lockFromProto(lock);
    request.pageToken = response.nextPageToken;
  } while (request.pageToken !== "");
}

export async function* listSessions(core: Core, options: ListOptions): AsyncGenerator<SessionInfo, void, undefined> {
  checkOptions(options, schemas.LIST);
  const request = create(ListSessionsRequestSchema, {
    namespace: core.config.namespace,
    pageSize: options.pageSize ?? MAX_PAGE_SIZE,
    stale: options.stale ?? false,
  });
  do {
    const response = await core.call(
      "list sessions",
      READ,
      (s, signal) => s.session.listSessions(request, { signal }),
      options.signal,
    );
    for (const session of response.sessions) yield sessionFromProto(session);
    request.pageToken = response.nextPageToken;
  } while (request.pageToken !== "");
}

/** Streams lock events, resuming from the last cursor after each retryable failure. */
export async function* watch(
  core: Core,
  prefix: string,
  options: WatchOptions,
): AsyncGenerator<LockEvent, void, undefined> {
  checkValue("prefix", prefix, STRING);
  checkOptions(options, schemas.WATCH);
  const { router } = core;
  const request = create(WatchLocksRequestSchema, {
    prefix,
    namespace: core.config.namespace,
    cursor: options.cursor ?? "",
  });
  const deadline = new Deadline(Infinity, [options.signal, core.closing.signal]);
  let failures = 0;
  let source: Transport | undefined; // of the last event
  let moved = false;
  try {
    for (;;) {
      let failure: unknown;
      const transport = router.current;
      try {
        const stream = transport.stream("data", (s, signal) => s.lock.watchLocks(request, { signal }), deadline.signal);
        for await (const event of stream) {
          failures = 0;
          if (event.cursor !== "") request.cursor = event.cursor;
          yield moved ? { ...eventFromProto(event), kind: "MOVED" } : eventFromProto(event);
          [source, moved] = [transport, false];
        }
      } catch (e) {
        failure = e;
        router.failed(transport, e);
        if (HoldfastError.is(e, "COMPACTED") && source !== undefined && source !== transport) {
          [request.cursor, source, moved] = ["", undefined, true];
          continue;
        }
        if (deadline.signal.aborted || !isRetryable(e)) throw e;
      }
      await sleep(retryDelay(++failures, failure), deadline.signal);
    }
  } catch (e) {
    throw deadline.toError(e, `watch ${prefix}`, undefined);
  } finally {
    deadline.dispose();
  }
}
