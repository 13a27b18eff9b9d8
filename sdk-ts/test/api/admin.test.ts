/** Admin calls, against a real server and a fake one that injects failures. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, describe, test } from "node:test";

import { Code, ConnectError } from "@connectrpc/connect";

import { AdminService } from "../../src/gen/holdfast/v1/admin_pb.js";
import { ErrorReason } from "../../src/gen/holdfast/v1/errors_pb.js";
import { LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { type Client, createClient, HoldfastError } from "../../src/index.js";
import type { Client as WebClient } from "../../src/web.js";
import { fakeClient, rejection } from "../support/fake_client.js";
import { eventually, Server, uniqueName, waitForWaiters } from "../support/server.js";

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

describe("admin", () => {
  test("status reports the cluster from any node or a specific one", async () => {
    const status = await client.admin.status();
    assert.ok(status.healthy);
    assert.equal(status.leaderId, status.nodeId);
    assert.equal((await client.admin.status(server.url)).nodeId, status.nodeId);
  });

  test("an operator drains a prefix and reopens it", async () => {
    const { admin } = client;
    const name = uniqueName();
    const lock = client.lock(name);
    const handle = await lock.acquire({ minHoldMs: 3_600_000 });
    await admin.freeze(name, "migration");
    assert.equal((await admin.freezes()).find((f) => f.prefix === name)?.reason, "migration");
    const requested = once(handle, "releaserequested", { signal: AbortSignal.timeout(30_000) });
    await Promise.all([requested, admin.requestRelease(handle.ref, "drain", { revokeAfterMs: 3_600_000 })]);
    assert.equal(handle.releaseRequest?.reason, "drain");
    assert.equal(Math.round(handle.releaseRequest.revokeInMs! / 3_600_000), 1);
    await handle.release();
    await admin.thaw(name);
    assert.equal(await lock.tryAcquire(), undefined);
    await admin.clearTombstone(name, handle.grantId);
    assert.ok(await lock.tryAcquire());
  });

  test("revokeSession ends grants and waits, and the next acquire opens a new session", async () => {
    const victim = createClient({ endpoints: server.url });
    const n = uniqueName();
    const h = await victim.lock(n).acquire();
    const wait = victim.lock(n).acquire();
    const rejected = assert.rejects(wait, (e) => HoldfastError.is(e, "SESSION_EXPIRED", "REVOKED"));
    await waitForWaiters(client, n, 1);
    const before = await victim.sessionId();
    await client.admin.revokeSession(before, "maintenance");
    await rejected;
    await eventually(() => h.lost !== undefined);
    assert.equal(h.lost?.lostReason, "revoked");
    await using again = await victim.lock(n).acquire({ waitMs: 10_000 });
    assert.ok(again.held && again.sessionId !== before);
    await victim.close({ release: true });
  });
});

describe("HF-11.7: a removal whose retry finds the grant gone", () => {
  const { NO_QUORUM, NOT_HOLDER, OUTCOME_UNKNOWN, RATE_LIMITED } = ErrorReason;
  const removals = {
    revokeGrant: (c: WebClient) => c.admin.revokeGrant("7-1"),
    releaseDetached: (c: WebClient) => c.releaseDetached("7-1"),
  };
  for (const [name, remove] of Object.entries(removals)) {
    test(`${name} succeeds only if an earlier attempt may have taken effect`, async (t) => {
      t.mock.method(Math, "random", () => 0);
      let errors: Error[] = [];
      const fail = (): never => {
        throw errors.shift() ?? rejection(NOT_HOLDER);
      };
      const client = fakeClient(t, (router) => {
        router.service(AdminService, { revokeGrant: fail });
        router.service(LockService, { release: fail });
      });
      for (const first of [rejection(OUTCOME_UNKNOWN), new ConnectError("bad gateway", Code.Unavailable)]) {
        errors = [first];
        await remove(client);
      }
      errors = [rejection(NO_QUORUM), rejection(RATE_LIMITED)];
      await assert.rejects(remove(client), { reason: "NOT_HOLDER" });
    });
  }

  test("a refused connection had no effect", async () => {
    await using failingOver = createClient({ endpoints: ["127.0.0.1:9", server.url] });
    await using handle = await client.lock(uniqueName()).acquire();
    const missing = `${handle.grantId + 99n}-${handle.sessionId}`;
    await assert.rejects(failingOver.admin.revokeGrant(missing), { reason: "NOT_HOLDER" });
  });
});

test("HF-11.7: a call that times out reports an unknown outcome only if an attempt had one", async (t) => {
  for (const [first, reason] of [
    [ErrorReason.OUTCOME_UNKNOWN, "OUTCOME_UNKNOWN"],
    [ErrorReason.NO_QUORUM, "UNAVAILABLE"],
  ] as const) {
    let attempts = 0;
    const renew = (): never => {
      throw attempts++ === 0 ? rejection(first) : rejection(ErrorReason.NO_QUORUM, 60n);
    };
    const client = fakeClient(t, ({ service }) => service(LockService, { renew }), 300);
    await assert.rejects(client.renewDetached("7-1"), { reason });
  }
});
