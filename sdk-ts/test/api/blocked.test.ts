/** HF-11.5: the warning for an acquire that waits for its own client. */
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import type { ClientOptions } from "../../src/index.js";
import { ClientFixture } from "../support/client_fixture.js";
import { queued } from "../support/session_fixture.js";
import { sleep } from "../support/virtual_time.js";

/** Returns a client that holds `orders`, and in which acquires of `orders/1` wait. */
async function blockedClient(t: TestContext, options: Partial<ClientOptions> = {}) {
  const f = new ClientFixture(options);
  t.after(() => f.core.close({ release: true }));
  f.overrides.set("acquire orders/1", ["acquire", queued()]);
  return { f, handle: await f.acquire("orders") };
}

test("one warning after 3 s names both locks", async (t) => {
  const { f } = await blockedClient(t);
  await f.acquire("unrelated");
  for (let i = 0; i < 2; i++) void f.acquire("orders/1");
  await sleep(3000);
  assert.equal(f.warnings.length, 0);
  await sleep(10_000);
  assert.equal(f.warnings.length, 1);
  assert.match(f.warnings[0]!, /orders\/1 has waited for 3 s while this client holds orders \(grant 1-1\)/);
});

test("there is no warning for a background acquire, or about a lock that is entered, shared or released", async (t) => {
  const { f, handle } = await blockedClient(t);
  for (const options of [{ background: true }, { parent: handle }, { owner: handle.owner }]) {
    void f.acquire("orders/1", options);
  }
  await sleep(10_000);
  await handle.release();
  void f.acquire("orders/1");
  await sleep(10_000);
  assert.deepEqual(f.warnings, []);
});

test("without a logger, the warning goes to the console", async (t) => {
  const { f } = await blockedClient(t, { logger: undefined });
  const warn = t.mock.method(console, "warn", () => undefined);
  void f.acquire("orders/1");
  await sleep(4000);
  const logged = warn.mock.calls.map((call) => String(call.arguments[0]));
  assert.match(logged.join(), /holdfast: an acquire of orders\/1 has waited/);
});
