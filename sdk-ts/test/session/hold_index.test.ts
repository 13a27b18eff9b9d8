/** The cost of an operation must not grow with the number of holds or waits. */
import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";

import { create } from "@bufbuild/protobuf";

import { GrantSchema, StampSchema } from "../../src/gen/holdfast/v1/types_pb.js";
import { HoldfastError } from "../../src/index.js";
import { Deadline } from "../../src/platform/abort.js";
import { claimsToProto } from "../../src/protoconv.js";
import { Hold } from "../../src/session/state.js";
import type { Claim } from "../../src/types.js";
import { ClientFixture } from "../support/client_fixture.js";
import { granted, queued, results, SessionFixture } from "../support/session_fixture.js";
import { settle } from "../support/virtual_time.js";

const SCHEMA: Claim = { name: "schema", mode: "shared" };
const row = (i: number): Claim => ({ name: `row/${i}`, mode: "exclusive" });

function releaseAll(hold: Hold): void {
  while (!hold.released) hold.releaseRef();
}

test("HF-11.5: re-entry examines only the grants with a matching name", async (t) => {
  const f = new SessionFixture();
  const owner = f.session.newOwner();
  const ops = Array.from({ length: 100 }, (_, i) => f.submit(row(i).name, owner));
  const responses = ops.map((_, i) => granted(BigInt(i + 1)));
  for (const [i, { grant }] of responses.entries()) grant!.claims = claimsToProto([SCHEMA, row(i)]);
  f.server.respond(() => results(...responses.map((a): ["acquire", unknown] => ["acquire", a])));
  await settle();
  const holds = ops.map((op) => op.hold!);
  const covers = t.mock.method(Hold.prototype, "covers");
  for (const [i, hold] of holds.entries()) assert.equal(owner.reenter([SCHEMA, row(i)])?.id, hold.id);
  assert.equal(owner.reenter([row(100)]), undefined);
  assert.equal(covers.mock.callCount(), 100);

  holds[99]!.update(create(GrantSchema, { claims: claimsToProto([SCHEMA]) }), create(StampSchema, { index: 11n }));
  assert.equal(owner.reenter([row(99)]), undefined); // the name was dropped
  for (const hold of holds) {
    assert.equal(owner.reenter([SCHEMA])?.id, hold.id); // the lowest remaining grant ID
    releaseAll(hold);
  }
  for (const claim of [SCHEMA, row(0), row(99)]) assert.deepEqual(owner.holds.candidates([claim]), []);
});

test("HF-11.2: each lease expires on time while others are renewed or released", async (t) => {
  const f = new SessionFixture();
  const holds: Hold[] = [];
  for (let i = 0; i < 300; i++) {
    holds.push(await f.hold(BigInt(i + 1), { leaseMs: BigInt(3000 + ((i * 7) % 300) * 10) }));
  }
  for (let i = 0; i < 300; i += 3) {
    holds[i]!.update(granted(0n, { leaseMs: BigInt(holds[i]!.leaseDeadline + 1005) }).grant, undefined);
    releaseAll(holds[i + 1]!);
  }
  const remaining = holds.filter((hold) => !hold.released).sort((a, b) => a.leaseDeadline - b.leaseDeadline);
  const check = t.mock.method(Hold.prototype, "check");
  for (const hold of remaining) {
    while (hold.lost === undefined) {
      f.now += f.session.checkDeadlines()!;
      f.session.checkDeadlines();
    }
    const delayMs = f.now - hold.validUntil();
    assert.ok(delayMs >= 0 && delayMs <= 1, `${delayMs} ms late`);
  }
  assert.equal(remaining.length, 200);
  assert.ok(check.mock.callCount() < 10 * 200, `${check.mock.callCount()} deadline checks`);
  assert.equal(f.session.expiries.size, 0);
});

test("each unreleased lease is verified once per stream restart", async () => {
  const f = new SessionFixture();
  const holds: Hold[] = [];
  for (let i = 1n; i <= 9n; i++) holds.push(await f.hold(i, { leaseMs: 9000n }));
  f.restartStream(20n);
  releaseAll(holds[4]!);
  await settle();
  assert.equal(f.server.reads.length, 8);
  f.restartStream(30n);
  await settle();
  assert.equal(f.server.reads.length, 16);
});

test("waits share one abort listener and remove it when they finish", async (t) => {
  const f = new ClientFixture();
  t.after(() => f.client.close({ release: true }));
  f.overrides.set("acquire held", ["acquire", queued()]);
  const stop = new AbortController();
  const listeners = (signal: AbortSignal): number => getEventListeners(signal, "abort").length;
  const free = Array.from({ length: 50 }, () => f.acquire("free", { signal: stop.signal }));
  assert.deepEqual([listeners(stop.signal), listeners(f.core.closing.signal)], [1, 1]);
  await Promise.all(free);
  assert.deepEqual([listeners(stop.signal), listeners(f.core.closing.signal)], [0, 0]);

  const waits = Array.from({ length: 50 }, () => f.acquire("held", { signal: stop.signal }));
  await settle();
  assert.equal(listeners(stop.signal), 1);
  stop.abort();
  await Promise.all(waits.map((wait) => assert.rejects(wait, (e) => HoldfastError.is(e, "CANCELLED"))));
  assert.equal(listeners(stop.signal), 0);
});

test("a Deadline reports the first abort reason to late subscribers", () => {
  const second = new AbortController();
  const deadline = new Deadline(Infinity, [AbortSignal.abort("first"), second.signal]);
  second.abort("second");
  let notified = false;
  deadline.whenAborted(() => (notified = true));
  assert.deepEqual([notified, deadline.signal.reason], [true, "first"]);
  deadline.dispose();
});
