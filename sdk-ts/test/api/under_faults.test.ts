/** HF-11.47: the renewals of a borrowed grant, on a virtual clock. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { aborted } from "node:util";

import { Code, ConnectError } from "@connectrpc/connect";

import { ErrorReason, ErrorSchema } from "../../src/gen/holdfast/v1/errors_pb.js";
import { LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { SessionService } from "../../src/gen/holdfast/v1/session_pb.js";
import { EndReason } from "../../src/gen/holdfast/v1/types_pb.js";
import { fakeClient, rejection } from "../support/fake_client.js";
import { elapsed, sleep, time } from "../support/virtual_time.js";

/** A renewal at the current time, with a TTL of `ttlMs`. */
function renewed(ttlMs: bigint) {
  const timeMs = 1000n + BigInt(Math.floor(time.now()));
  return { stamp: { timeMs }, grant: { id: 1n, token: 1n, claims: [{ name: "a" }], deadlines: { sessionMs: timeMs + ttlMs } } };
}

test("the grant is renewed beyond its TTL", async (t) => {
  const client = fakeClient(t, ({ service }) => service(LockService, { renew: () => renewed(2000n) }));
  assert.equal(await client.under("1-2", (grant) => sleep(60_000).then(() => grant.held)), true);
});

test("a revocation is noticed within 10 s, however long the TTL is", async (t) => {
  let revoked = false;
  const renew = () => {
    if (!revoked) return renewed(3_600_000n);
    const value = { reason: ErrorReason.NOT_HOLDER, ended: EndReason.REVOKED };
    throw new ConnectError("no", Code.FailedPrecondition, undefined, [{ desc: ErrorSchema, value }]);
  };
  const work = fakeClient(t, ({ service }) => service(LockService, { renew })).under("1-2", (grant) => {
    revoked = true;
    return aborted(grant.signal, grant);
  });
  assert.equal(await elapsed(() => assert.rejects(work, { lostReason: "revoked" })), 10_000);
});

test("a grant that cannot be renewed expires locally, and its session is left alone", async (t) => {
  const requestIds: bigint[] = [];
  let closes = 0;
  const isolated = fakeClient(t, ({ service }) => {
    service(LockService, {
      renew({ requestId }) {
        if (requestIds.push(requestId) > 1) throw rejection(ErrorReason.NO_QUORUM);
        return renewed(1000n);
      },
    });
    service(SessionService, { closeSession: () => (closes++, {}) });
  });
  await assert.rejects(isolated.under("1-2", (grant) => aborted(grant.signal, grant)), { lostReason: "expired" });
  await isolated.close();
  assert.ok(requestIds.length > 1);
  assert.deepEqual([new Set(requestIds), closes], [new Set([0n]), 0]);
});
