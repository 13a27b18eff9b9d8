/** Admin calls, against a real server. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, describe, test } from "node:test";

import { type Client, HoldfastError } from "../../src/index.js";
import { connectTo, eventually, HANG_MS, Server, uniqueName, waitForWaiters } from "../support/server.js";

let server: Server;
let client: Client;

before(async () => {
  server = await Server.start();
  client = connectTo(server);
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
    const requested = once(handle, "releaserequested");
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
    const victim = connectTo(server);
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
    await using again = await victim.lock(n).acquire({ waitMs: HANG_MS });
    assert.ok(again.held && again.sessionId !== before);
    await victim.close({ release: true });
  });
});
