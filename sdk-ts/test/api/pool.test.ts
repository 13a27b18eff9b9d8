/** HF-11.41: numbered permits and pools. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import type { Client } from "../../src/index.js";
import { connectTo, PATIENT, Server, uniqueName, waitForWaiters } from "../support/server.js";

let server: Server;
let client: Client;

before(async () => {
  server = await Server.start();
  client = connectTo(server);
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
  const detached = await client.acquireDetached(client.semaphore(n, { permits: 8, numbered: true }), { ttlMs: PATIENT.ttlMs });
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
