/** HF-11.43: properties of the quotas and of a member's decisions. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { plan, quotaOf } from "../../src/api/group_plan.js";

/** A Lehmer generator, so that a failure can be reproduced from its seed. */
function seeded(seed: number): () => number {
  let state = seed * 7919;
  return () => (state = (state * 48_271) % 2_147_483_647) / 2_147_483_647;
}

const range = (n: number): number[] => Array.from({ length: n }, (_, i) => i);

test("a member stops its newest partitions, and counts its pending acquires", () => {
  assert.deepEqual(plan({ quota: 1, running: [5, 2, 7], trying: 0, candidates: [1] }, Math.random), { stop: [2, 7], take: [] });
  assert.deepEqual(plan({ quota: 4, running: [5], trying: 2, candidates: [1, 3] }, () => 0.9), { stop: [], take: [3] });
  assert.equal(quotaOf(8, 3, -1), 0);
});

test("after any join or departure, the group balances with the fewest moves", () => {
  for (let seed = 1; seed <= 100; seed++) {
    const random = seeded(seed);
    const partitions = 1 + Math.floor(random() * 64);
    const members: number[][] = [];
    for (let change = 0; change < 20; change++) {
      const joins = members.length === 0 || (members.length < partitions && random() < 0.6);
      if (joins) members.push([]);
      else members.splice(Math.floor(random() * members.length), 1);
      const stopped = balance(partitions, members, random);
      if (members.length === 0) continue;
      const sizes = members.map((owned) => owned.length);
      assert.deepEqual(members.flat().sort((a, b) => a - b), range(partitions), `seed ${seed}`);
      assert.ok(Math.max(...sizes) - Math.min(...sizes) <= 1, `seed ${seed}: shares ${sizes.join()}`);
      assert.equal(stopped, joins && members.length > 1 ? sizes.at(-1) : 0, `seed ${seed}`);
    }
  }
});

/** Lets the members act on the same view, so that they collide, until none has anything to do. Returns the number of stops. */
function balance(partitions: number, members: number[][], random: () => number): number {
  let stopped = 0;
  for (let busy = true; busy; ) {
    const free = new Set(range(partitions));
    for (const partition of members.flat()) free.delete(partition);
    const candidates = [...free];
    busy = false;
    for (const [rank, running] of members.entries()) {
      const { stop, take } = plan({ quota: quotaOf(partitions, members.length, rank), running, trying: 0, candidates }, random);
      members[rank] = [...running.filter((partition) => !stop.includes(partition)), ...take.filter((partition) => free.delete(partition))];
      stopped += stop.length;
      busy ||= stop.length + take.length > 0;
    }
  }
  return stopped;
}
