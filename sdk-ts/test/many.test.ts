/** The cost of an operation must not grow with the number of holds or waits. */
import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { afterEach, test } from "node:test";

import { create } from "@bufbuild/protobuf";

import { claimsOut } from "../src/convert.js";
import { GrantSchema, StampSchema } from "../src/gen/holdfast/v1/types_pb.js";
import { Hold } from "../src/hold.js";
import { HoldfastError } from "../src/index.js";
import { Limit } from "../src/retry.js";
import type { Claim } from "../src/types.js";
import { endWorlds, granted, queued, results, settle, World } from "./fakes.js";
import { World as ClientWorld } from "./world.js";

afterEach(endWorlds);

const SCHEMA: Claim = { name: "schema", mode: "shared" };
const row = (i: number): Claim => ({ name: `row/${i}`, mode: "exclusive" });

function giveBack(hold: Hold): void {
  while (!hold.gone) hold.dropUse();
}

test("HF-11.5: re-entry examines only the grants with a matching name", async (t) => {
  const w = new World();
  const line = w.session.newLine();
  const ops = Array.from({ length: 100 }, (_, i) => w.submit(row(i).name, line));
  const answers = ops.map((_, i) => granted(BigInt(i + 1)));
  for (const [i, { grant }] of answers.entries()) grant!.claims = claimsOut([SCHEMA, row(i)]);
  w.script.answer(() => results(...answers.map((a): ["acquire", unknown] => ["acquire", a])));
  await settle();
  const holds = ops.map((op) => op.hold!);
  const covers = t.mock.method(Hold.prototype, "covers");
  for (const [i, hold] of holds.entries()) assert.equal(line.reenter([SCHEMA, row(i)])?.id, hold.id);
  assert.equal(line.reenter([row(100)]), undefined);
  assert.equal(covers.mock.callCount(), 100);

  holds[99]!.update(create(GrantSchema, { claims: claimsOut([SCHEMA]) }), create(StampSchema, { index: 11n }));
  assert.equal(line.reenter([row(99)]), undefined); // the name was dropped
  for (const hold of holds) {
    assert.equal(line.reenter([SCHEMA])?.id, hold.id); // the lowest remaining grant ID
    giveBack(hold);
  }
  for (const claim of [SCHEMA, row(0), row(99)]) assert.deepEqual(line.holds.candidates([claim]), []);
});

test("HF-11.2: each lease expires on time while others are renewed or released", async (t) => {
  const w = new World();
  const holds: Hold[] = [];
  for (let i = 0; i < 300; i++) {
    holds.push(await w.hold(BigInt(i + 1), { leaseMs: BigInt(3000 + ((i * 7) % 300) * 10) }));
  }
  for (let i = 0; i < 300; i += 3) {
    holds[i]!.update(granted(0n, { leaseMs: BigInt(holds[i]!.leaseMs + 1005) }).grant, undefined);
    giveBack(holds[i + 1]!);
  }
  const left = holds.filter((hold) => !hold.gone).sort((a, b) => a.leaseMs - b.leaseMs);
  const check = t.mock.method(Hold.prototype, "check");
  for (const hold of left) {
    while (hold.lost === undefined) {
      w.now += w.session.inspectOnce()!;
      w.session.inspectOnce();
    }
    const late = w.now - hold.usable();
    assert.ok(late >= 0 && late <= 1, `${late} ms late`);
  }
  assert.equal(left.length, 200);
  assert.ok(check.mock.callCount() < 10 * 200, `${check.mock.callCount()} deadline checks`);
  assert.equal(w.session.timed.size, 0);
});

test("each unreleased lease is verified once per stream restart", async () => {
  const w = new World();
  const holds: Hold[] = [];
  for (let i = 1n; i <= 9n; i++) holds.push(await w.hold(i, { leaseMs: 9000n }));
  w.beginStream(20n);
  giveBack(holds[4]!);
  await settle();
  assert.equal(w.script.looked.length, 8);
  w.beginStream(30n);
  await settle();
  assert.equal(w.script.looked.length, 16);
});

test("waits share one abort listener and remove it when they finish", async (t) => {
  const w = new ClientWorld();
  t.after(() => w.client.close());
  w.answers.set("acquire held", ["acquire", queued()]);
  const stop = new AbortController();
  const listeners = (signal: AbortSignal): number => getEventListeners(signal, "abort").length;
  const free = Array.from({ length: 50 }, () => w.acquire("free", { signal: stop.signal }));
  assert.deepEqual([listeners(stop.signal), listeners(w.core.life.signal)], [1, 1]);
  await Promise.all(free);
  assert.deepEqual([listeners(stop.signal), listeners(w.core.life.signal)], [0, 0]);

  const waits = Array.from({ length: 50 }, () => w.acquire("held", { signal: stop.signal }));
  await settle();
  assert.equal(listeners(stop.signal), 1);
  stop.abort();
  await Promise.all(waits.map((wait) => assert.rejects(wait, (e) => HoldfastError.is(e, "CANCELLED"))));
  assert.equal(listeners(stop.signal), 0);
});

test("a Deadline reports the first abort reason to late subscribers", () => {
  const second = new AbortController();
  const limit = new Limit(Infinity, [AbortSignal.abort("first"), second.signal]);
  second.abort("second");
  let told = false;
  limit.whenCut(() => (told = true));
  assert.deepEqual([told, limit.signal.reason], [true, "first"]);
  limit.done();
});
