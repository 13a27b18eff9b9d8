/** Expiry, outages and load, on a virtual clock. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";

import { HoldfastError, LostError } from "../../src/index.js";
import { ClientFixture } from "../support/client_fixture.js";
import { scriptedClient } from "../support/fake_client.js";
import { granted, queued } from "../support/session_fixture.js";
import { elapsed, sleep } from "../support/virtual_time.js";

test("an expired lease is reported as lost", async (t) => {
  const f = new ClientFixture();
  t.after(() => f.client.close({ release: true }));
  f.overrides.set("acquire a", ["acquire", granted(1n, { leaseMs: 2000n })]);
  const h = await f.acquire("a", { leaseMs: 1000 });
  const { signal, remainingMs } = h;
  const lateMs = (await elapsed(() => once(h, "lost"))) - remainingMs;
  assert.ok(lateMs >= 0 && lateMs <= 1, `${lateMs} ms late`);
  assert.ok(signal.aborted && signal.reason instanceof LostError);
  assert.throws(() => h.check(), LostError);
  assert.deepEqual([h.lostReason, h.remainingMs], ["expired", 0]);
  await h.release();
});

test("calls to an unreachable server fail with UNAVAILABLE at their timeout, and name the cause", async (t) => {
  const client = scriptedClient(t, (call) => call.disconnect("refused"), { callTimeoutMs: 100 });
  const message = "open session: timed out: http://one:1: connect ECONNREFUSED";
  const failed = (e: unknown): boolean => HoldfastError.is(e, "UNAVAILABLE") && e.unavailable && e.cause !== undefined;
  const acquire = client.lock("x").acquire();
  assert.equal(await elapsed(() => assert.rejects(acquire, failed)), 100);
  await assert.rejects(acquire, { message });
  await assert.rejects(client.getLock("x"), failed);
});

test("HF-11.6: 500 pending waits do not delay renewals", async (t) => {
  const f = new ClientFixture();
  t.after(() => f.client.close({ release: true }));
  const h = await f.acquire("a");
  const atRisk = t.mock.fn();
  h.addEventListener("atrisk", atRisk);
  f.overrides.set("acquire busy", ["acquire", queued()]);
  const controller = new AbortController();
  const waits = Array.from({ length: 500 }, () => f.acquire("busy", { signal: controller.signal }));
  await sleep(60_000);
  assert.deepEqual([h.held, atRisk.mock.callCount(), f.requests.length], [true, 0, 501]);
  assert.ok(f.renewals >= 30, `${f.renewals} renewals`);
  controller.abort();
  await Promise.all(waits.map((wait) => assert.rejects(wait, { reason: "CANCELLED" })));
});
