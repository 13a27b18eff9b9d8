/** HF-11.37: what follows the collection of a handle. e2e/abandoned.test.ts checks which handles are collected. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";

import { ClientFixture } from "../support/client_fixture.js";
import { sleep } from "../support/virtual_time.js";

let f: ClientFixture;
beforeEach(() => (f = new ClientFixture()));
afterEach(() => f.client.close({ release: true }));

for (const ageMs of [0, 1500]) {
  test(`a handle that is collected after ${ageMs} ms is logged, and released after its deadline and lock delay`, async () => {
    const [dropped, kept] = [await f.acquire("a", { lockDelayMs: 5000 }), await f.acquire("b")];
    await sleep(ageMs);
    const { remainingMs } = dropped;
    dropped.clientRef.collected();
    assert.match(f.warnings.join(), /the handle of a was garbage collected.*abandoned\.test\.js/s);
    await sleep(remainingMs + 5000 - 1);
    assert.deepEqual([...f.held.values()], ["a", "b"]);
    await sleep(2);
    assert.deepEqual([[...f.held.values()], kept.held], [["b"], true]);
  });
}

test("the collection of a released handle has no effect", async () => {
  const handle = await f.acquire("a");
  await handle.release();
  handle.clientRef.collected();
  await sleep(10_000);
  assert.deepEqual([f.warnings, f.requests], [[], ["acquire a", "release a"]]);
});
