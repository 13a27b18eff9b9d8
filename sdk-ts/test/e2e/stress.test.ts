/** Slow tests with hundreds of waits or nested scopes. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { type Client, createClient, HoldfastError } from "../../src/index.js";
import { Server, uniqueName, waitForWaiters } from "../support/server.js";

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

test("HF-11.6: 500 pending waits do not delay renewals", async () => {
  const n = uniqueName();
  await using holder = await client.lock(n).acquire();
  const waiter = createClient({ endpoints: server.url, ttlMs: 6000 }); // leaves each renewal about 800 ms
  const controller = new AbortController();
  const waits = Array.from({ length: 500 }, () => waiter.lock(n).acquire({ signal: controller.signal }));
  const settled = Promise.allSettled(waits);
  await waitForWaiters(client, n, 500);
  await using h = await waiter.lock(uniqueName()).acquire();
  let atRiskEvents = 0;
  h.addEventListener("atrisk", () => atRiskEvents++);
  await new Promise((resolve) => setTimeout(resolve, 12_000));
  h.check();
  assert.equal(atRiskEvents, 0);
  controller.abort();
  assert.ok((await settled).every((result) => result.status === "rejected"));
  await waitForWaiters(client, n, 0);
  assert.ok(holder.held);
  await waiter.close({ release: true });
});

test("nesting beyond the limit is rejected", async () => {
  const lock = client.reentrantLock(uniqueName(), { waitMs: 0 });
  const recurse = (): Promise<void> => lock.using(recurse);
  await assert.rejects(recurse(), (e) => HoldfastError.is(e, "INVALID_ARGUMENT"));
});
