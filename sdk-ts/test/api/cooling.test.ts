/** HF-32.13: the periods in which a key is not cached. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { CoolingKeys } from "../../src/api/cooling.js";
import { ClientFixture } from "../support/client_fixture.js";

test("the period doubles from 100 ms to 30 s, ignores causes meanwhile, and starts over after a hit", () => {
  const keys = new CoolingKeys();
  let now = 0;
  const period = (): number => {
    const start = now;
    keys.start("a", now);
    for (; keys.has("a", now); now += 100) keys.start("a", now);
    return now - start;
  };
  assert.deepEqual(Array.from({ length: 11 }, period), [100, 200, 400, 800, 1600, 3200, 6400, 12_800, 25_600, 30_000, 30_000]);
  keys.reset("a");
  assert.equal(period(), 100);
});

test("beyond 1,024 keys, the one that started first is forgotten", () => {
  const keys = new CoolingKeys();
  for (let i = 0; i <= 1024; i++) keys.start(String(i), 0);
  assert.deepEqual([keys.has("0", 0), keys.has("1", 0)], [false, true]);
});

test("a cached lock is an ordinary one if the server does not mark its grant", async (t) => {
  const f = new ClientFixture();
  t.after(() => f.client.close({ release: true }));
  const first = await f.acquire("a", { cached: true });
  // This server grants everything at once, so only a local wait could delay the second acquire.
  const second = await f.acquire("a", { cached: true });
  await Promise.all([first.release(), second.release()]);
  assert.deepEqual(f.requests, ["acquire a", "acquire a", "release a", "release a"]);
});
