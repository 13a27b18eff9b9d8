/** HF-11.41: numbered permits and pools. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { create } from "@bufbuild/protobuf";

import { LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { EndReason, GrantSchema, Mode, Outcome } from "../../src/gen/holdfast/v1/types_pb.js";
import { type Client, createClient } from "../../src/index.js";
import { ClientFixture } from "../support/client_fixture.js";
import { fakeClient } from "../support/fake_client.js";
import { Server, uniqueName, waitForWaiters } from "../support/server.js";
import { granted } from "../support/session_fixture.js";

let server: Server;
let client: Client;

before(async () => {
  server = await Server.start();
  client = createClient({ endpoints: server.url });
});

after(async () => {
  await client.close({ release: true });
  await server.stop();
});

test("numbered permits get their free preferred slots, and then the lowest", async () => {
  const n = uniqueName();
  const slots = async (take: number, preferSlots: number[]): Promise<readonly number[]> =>
    (await client.semaphore(n, { permits: 8, take, numbered: true, preferSlots }).acquire()).slots;
  assert.deepEqual(await slots(2, [5]), [0, 5]);
  assert.deepEqual(await slots(1, [5, 7]), [7]);
  assert.deepEqual((await client.semaphore(n, { permits: 8 }).acquire()).slots, []);
  const detached = await client.acquireDetached(client.semaphore(n, { permits: 8, numbered: true }));
  assert.deepEqual(detached.claims[0]?.slots, [1]);
  assert.deepEqual(await client.under(detached.ref, (grant) => grant.slots), [1]);
});

test("each item has one holder, and a waiter gets the one that is released", async () => {
  const items = ["red", "green"];
  const pool = client.pool(uniqueName(), items);
  items.length = 0;
  const [red, green] = [await pool.acquire(), await pool.tryAcquire()];
  assert.deepEqual([red.item, green?.item, await pool.tryAcquire()], ["red", "green", undefined]);
  const waiting = pool.using((item, handle) => [item, handle.token > green!.token]);
  await waitForWaiters(client, pool.name, 1);
  await green?.release();
  assert.deepEqual(await waiting, ["green", true]);
});

test("a pool prefers the item that it held last", async () => {
  const pool = client.pool(uniqueName(), [0, 1, 2]);
  const handles = [await pool.acquire(), await pool.acquire(), await pool.acquire()];
  await Promise.all(handles.map((handle) => handle.release()));
  assert.deepEqual([(await pool.acquire()).item, (await pool.acquire()).item], [2, 1]);
});

test("a block that holds every item and waits for another is a deadlock victim", async () => {
  const pool = client.pool(uniqueName(), ["only"]);
  await assert.rejects(pool.using(() => pool.using(() => undefined)), { reason: "DEADLOCK_VICTIM" });
});

test("a pool combines with other locks and declarations", async () => {
  const { semaphore } = client.pool(uniqueName(), ["red"]);
  const both = client.lockAll([uniqueName(), semaphore]);
  assert.deepEqual(await client.declare([both]).run(() => both.using((handle) => handle.slots)), [0]);
});

test("an empty list, a repeated item, a string and a list of another length are refused", async () => {
  const n = uniqueName();
  for (const items of [[], ["a", "b", "a"], "abc"]) {
    assert.throws(() => client.pool(n, items as never), { reason: "INVALID_ARGUMENT", field: "items" });
  }
  await client.pool(n, [1, 2]).acquire();
  await assert.rejects(client.pool(n, [1, 2, 3]).acquire(), { reason: "PERMITS_MISMATCH" });
});

const TOO_OLD = { reason: "INVALID_ARGUMENT", field: "numbered", message: /too old/ };

test("a grant without slots is released, whatever the request preferred", async (t) => {
  const f = new ClientFixture();
  t.after(() => f.client.close({ release: true }));
  await assert.rejects(f.client.semaphore("a", { permits: 2, numbered: true, preferSlots: [1] }).acquire(), TOO_OLD);
  assert.deepEqual(f.requests, ["acquire a", "release a"]);
});

test("a detached grant without slots is released", async (t) => {
  const released: bigint[] = [];
  const old = fakeClient(t, ({ service }) =>
    service(LockService, {
      acquire: () => ({ outcome: Outcome.GRANTED, sessionId: 1n, grant: { id: 7n, claims: [{ name: "a", permits: 2, take: 1 }] } }),
      release: ({ grantId }) => ({ depth: released.push(grantId) - 1 }),
    }),
  );
  await assert.rejects(old.acquireDetached(old.pool("a", [1, 2]).semaphore), TOO_OLD);
  assert.deepEqual(released, [7n]);
});

test("a slot outside the list is released, and an ended grant gives no item", async (t) => {
  const f = new ClientFixture();
  t.after(() => f.client.close({ release: true }));
  const pool = f.client.pool("a", ["red"]);
  const claims = [{ name: "a", mode: Mode.INTENTION_EXCLUSIVE, permits: 2, take: 1, numbered: true, slots: [1] }];
  const grant = create(GrantSchema, { id: 1n, token: 1n, depth: 1, claims });
  f.overrides.set("acquire a", ["acquire", { ...granted(1n), grant }]);
  await assert.rejects(pool.acquire(), { reason: "PERMITS_MISMATCH", message: /slot 1/ });
  await assert.rejects(pool.using(() => assert.fail("called")), { reason: "PERMITS_MISMATCH" });
  assert.equal(f.requests.filter((request) => request.startsWith("release")).length, 2);
  f.overrides.set("acquire a", ["acquire", { ...granted(2n), ended: EndReason.REVOKED }]);
  await assert.rejects(pool.acquire(), { reason: "LOST" });
});
