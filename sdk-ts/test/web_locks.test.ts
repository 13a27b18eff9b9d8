/** The Web Locks entry point, against a real server. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { type Client, escapeSegment, HoldfastError } from "../src/index.js";
import { LockManager } from "../src/web_locks.js";
import { connectTo, Server, uniqueName, waitForWaiters } from "./support/server.js";
import { CASES, hold } from "./support/web_locks_cases.js";

let server: Server;
let client: Client;
let locks: LockManager;

before(async () => {
  server = await Server.start();
  client = connectTo(server);
  locks = new LockManager(client);
});

after(async () => {
  await client.close({ release: true });
  await server.stop();
});

for (const [title, scenario] of Object.entries(CASES)) {
  test(title, async () => assert.deepEqual(await scenario.run(locks, uniqueName()), scenario.expected));
}

test("clients exclude each other if they use the same prefix", async () => {
  await using other = connectTo(server);
  await locks.request("shared", async () => {
    assert.equal(await new LockManager(other).request("shared", { ifAvailable: true }, Boolean), false);
    assert.ok(await new LockManager(other, { prefix: "a/b" }).request("shared", { ifAvailable: true }, Boolean));
  });
});

test("HF-11.36: lazy work and an object as the name are refused", async () => {
  function* rows(): Generator<number> {
    yield 1;
  }
  for (const callback of [rows, () => rows()]) {
    await assert.rejects(locks.request("lazy", callback), { reason: "INVALID_ARGUMENT", field: "fn" });
  }
  assert.ok(await locks.request("lazy", { ifAvailable: true }, Boolean));
  await assert.rejects(locks.request({} as string, Boolean), { reason: "INVALID_ARGUMENT", field: "name" });
});

test("a request stays behind an earlier one that is slow to reach the server", async (t) => {
  const slow = client.lock("web-locks/order");
  const using = async (fn: () => unknown): Promise<unknown> => {
    await client.lock("round-trip").using(Boolean);
    return await slow.using(fn);
  };
  t.mock.method(client, "lock", () => ({ mode: () => ({ using }) }), { times: 1 });
  const order: number[] = [];
  await Promise.all([1, 2].map((i) => locks.request("order", () => order.push(i))));
  assert.deepEqual(order, [1, 2]);
});

test("a loss rejects the request while its callback is still running", async () => {
  const other = connectTo(server);
  const { done } = await hold(new LockManager(other), "lost");
  await other.close({ release: true });
  await assert.rejects(done, (e: Error) => e.name === "AbortError" && HoldfastError.is(e.cause, "LOST"));
});

test("a steal that may not revoke fails and leaves the queue", async (t) => {
  t.mock.method(client.admin, "revokeGrant", () => Promise.reject(new HoldfastError("PERMISSION_DENIED", "")));
  const holder = await hold(locks, "denied");
  await assert.rejects(locks.request("denied", { steal: true }, Boolean), { reason: "PERMISSION_DENIED" });
  await waitForWaiters(client, "web-locks/denied", 0);
  await holder.release();
});

test("HF-4.14: ifAvailable rejects a suspended request instead of passing null", async () => {
  const body = JSON.stringify({ prefix: "web-locks/frozen", reason: "migration" });
  const headers = { "content-type": "application/json" };
  assert.ok((await fetch(`${server.url}/holdfast.v1.AdminService/Freeze`, { method: "POST", headers, body })).ok);
  await assert.rejects(locks.request("frozen", { ifAvailable: true }, Boolean), { reason: "SUSPENDED", unavailable: true });
});

test("a HELD error from the callback does not call it again", async (t) => {
  const callback = t.mock.fn(() => Promise.reject(new HoldfastError("HELD", "")));
  await assert.rejects(locks.request("inner", { ifAvailable: true }, callback), { reason: "HELD" });
  assert.equal(callback.mock.callCount(), 1);
});

test("query reports the original name unless it was hashed", async () => {
  const own = new LockManager(client, { prefix: uniqueName() });
  const reported = (name: string): Promise<unknown> => own.request(name, async () => (await own.query()).held[0]?.name);
  for (const name of ["", "..", "é/%"]) assert.equal(await reported(name), name);
  assert.equal(await reported("a".repeat(201)), escapeSegment("a".repeat(201)));
});
