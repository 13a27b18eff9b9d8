/** Lists, explanations and watches against a real server. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";

import { createClient as createRpcClient } from "@connectrpc/connect";

import { LockEventKind, LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { type Client, HoldfastError, type LockEvent } from "../../src/index.js";
import { nodePlatform } from "../../src/platform/node.js";
import { connectTo, eventually, Server, uniqueName, waitForWaiters } from "../support/server.js";

let server: Server;
let client: Client;
let other: Client;

before(async () => {
  server = await Server.start();
  client = connectTo(server, { metadata: "first client" });
  other = connectTo(server);
});

after(async () => {
  await client.close({ release: true });
  await other.close({ release: true });
  await server.stop();
});

describe("reads", () => {
  test("listLocks and listSessions return all pages", async () => {
    const n = uniqueName();
    const handles = await Promise.all(Array.from({ length: 7 }, (_, i) => client.lock(`${n}/${i}`).acquire()));
    const listed: string[] = [];
    for await (const lock of client.listLocks(n, { pageSize: 3 })) listed.push(lock.name);
    assert.deepEqual(listed, [n, ...handles.map((h) => h.name)]); // the parent has an intention lock
    const sessions: string[] = [];
    for await (const s of client.listSessions({ stale: true })) sessions.push(s.metadata);
    assert.ok(sessions.includes("first client"));
    await Promise.all(handles.map((h) => h.release()));
  });

  test("explainLock and explainRequest report the blocker", async () => {
    const n = uniqueName();
    await using h = await client.lock(n).acquire();
    const wait = other.lock(n).acquire();
    await waitForWaiters(client, n, 1);
    const explanation = await client.explainLock(n);
    assert.ok(explanation.waiting);
    assert.equal(explanation.steps[0]?.blocker.grantId, h.grantId);
    assert.equal(explanation.steps[0].sessionMetadata, "first client");
    const { requestId, sessionId } = explanation.waiter!;
    const same = await client.explainRequest(sessionId, requestId, { stale: true });
    assert.equal(same.steps[0]?.blocker.kind, "holder");
    await h.release();
    await (await wait).release();
  });

  test("a watch delivers every event and resumes from a cursor", async () => {
    const n = uniqueName();
    const events: LockEvent[] = [];
    const watched = (async () => {
      for await (const e of client.watch(n)) {
        events.push(e);
        if (e.kind === "RELEASED") return;
      }
    })();
    await eventually(() => events.length > 0);
    assert.equal(events[0]?.kind, "PROGRESS");
    const h = await other.lock(n).acquire();
    await h.release();
    await watched;
    const kinds = events.map((e) => e.kind).filter((kind) => kind !== "PROGRESS");
    assert.deepEqual(kinds, ["GRANTED", "RELEASED"]);
    const granted = events.find((e) => e.kind === "GRANTED")!;
    assert.equal(granted.token, h.token);
    for await (const e of client.watch(n, { cursor: granted.cursor })) {
      if (e.kind === "PROGRESS") continue;
      assert.equal(e.kind, "RELEASED");
      break;
    }
  });

  test("a watch ends when its signal is aborted or the client closes", async () => {
    const controller = new AbortController();
    const first = client.watch(uniqueName(), { signal: controller.signal });
    await first.next();
    const next = first.next();
    controller.abort();
    await assert.rejects(next, (e) => HoldfastError.is(e, "CANCELLED"));
    const closing = connectTo(server);
    const second = closing.watch(uniqueName());
    await second.next();
    const last = second.next();
    await closing.close();
    await assert.rejects(last, (e) => HoldfastError.is(e, "CLOSED"));
  });
});

test("redial does not interrupt a stream in flight", async () => {
  const pool = nodePlatform().connect(server.url);
  const prefix = uniqueName();
  const watch = createRpcClient(LockService, pool.transport("data")).watchLocks({ prefix });
  const events = watch[Symbol.asyncIterator]();
  assert.equal((await events.next()).done, false); // the stream is open
  pool.redial("data");
  await (await client.lock(prefix).acquire()).release();
  for (const kind of [LockEventKind.GRANTED, LockEventKind.RELEASED]) {
    const { value } = (await events.next()) as IteratorResult<{ kind: LockEventKind }, undefined>;
    assert.equal(value?.kind, kind);
  }
  pool.close();
  await assert.rejects(events.next());
});
