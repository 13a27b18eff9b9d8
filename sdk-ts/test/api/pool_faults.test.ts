/** HF-11.41: numbered permits and pools, against a fake server that grants the wrong slots. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { create } from "@bufbuild/protobuf";

import { LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { EndReason, GrantSchema, Mode, Outcome } from "../../src/gen/holdfast/v1/types_pb.js";
import { ClientFixture } from "../support/client_fixture.js";
import { fakeClient } from "../support/fake_client.js";
import { granted } from "../support/session_fixture.js";

const TOO_OLD = { reason: "INVALID_ARGUMENT", field: "numbered", message: /too old/ };

test("a grant without slots is released, whatever the request preferred", async (t) => {
  const f = new ClientFixture();
  t.after(() => f.client.close({ release: true }));
  await assert.rejects(f.client.semaphore("a", { permits: 2, numbered: true, preferSlots: [1] }).acquire(), TOO_OLD);
  assert.deepEqual(f.requests, ["acquire a", "release a"]);
});

test("a detached grant without slots is released", async (t) => {
  const released: bigint[] = [];
  const old = fakeClient(t, ({ service }) =>
    service(LockService, {
      acquire: () => ({ outcome: Outcome.GRANTED, sessionId: 1n, grant: { id: 7n, claims: [{ name: "a", permits: 2, take: 1 }] } }),
      release: ({ grantId }) => ({ depth: released.push(grantId) - 1 }),
    }),
  );
  await assert.rejects(old.acquireDetached(old.pool("a", [1, 2]).semaphore), TOO_OLD);
  assert.deepEqual(released, [7n]);
});

test("a slot outside the list is released, and an ended grant gives no item", async (t) => {
  const f = new ClientFixture();
  t.after(() => f.client.close({ release: true }));
  const pool = f.client.pool("a", ["red"]);
  const claims = [{ name: "a", mode: Mode.INTENTION_EXCLUSIVE, permits: 2, take: 1, numbered: true, slots: [1] }];
  const grant = create(GrantSchema, { id: 1n, token: 1n, depth: 1, claims });
  f.overrides.set("acquire a", ["acquire", { ...granted(1n), grant }]);
  await assert.rejects(pool.acquire(), { reason: "PERMITS_MISMATCH", message: /slot 1/ });
  await assert.rejects(pool.using(() => assert.fail("called")), { reason: "PERMITS_MISMATCH" });
  assert.equal(f.requests.filter((request) => request.startsWith("release")).length, 2);
  f.overrides.set("acquire a", ["acquire", { ...granted(2n), ended: EndReason.REVOKED }]);
  await assert.rejects(pool.acquire(), { reason: "LOST" });
});
