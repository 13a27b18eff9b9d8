/** The controls of the test server. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test, type TestContext } from "node:test";

import { createNodeClient } from "../../src/api/node_client.js";
import type { Client, ClientOptions } from "../../src/index.js";
import { nodePlatform } from "../../src/platform/node.js";
import type { Link } from "../../src/testing.js";
import { eventually, PATIENT, Server, waitForWaiters } from "../support/server.js";

async function start(
  t: TestContext,
  options: Partial<ClientOptions> = {},
  clock = () => performance.now(),
): Promise<{ server: Server; link: Link; client: Client }> {
  const server = await Server.start();
  const link = server.link();
  const client = createNodeClient({ ...PATIENT, ...options, endpoints: link.url }, () => ({ ...nodePlatform(), clock }));
  t.after(async () => {
    await link.restore();
    await client.close({ release: true });
    await server.stop();
  });
  return { server, link, client };
}

test("hold blocks a lock until it is released", async (t) => {
  const { server, client } = await start(t, { namespace: "shop" });
  const name = "a&b=é";
  const hold = await server.hold(name, { shared: true, namespace: "shop" });
  assert.ok(!(await client.lock(name).tryAcquire()));
  await (await server.hold(name, { shared: true, namespace: "shop" })).release();
  await assert.rejects(server.hold(name, { namespace: "shop" }), /not free/);
  await hold.release();
  await hold.release();
  assert.ok(await client.lock(name).tryAcquire());
});

test("advance ends leases and waits, but not the session", async (t) => {
  const { server, client } = await start(t);
  const kept = await client.lock("kept").acquire();
  const lost = once(await client.lock("leased").acquire({ leaseMs: 600_000 }), "lost");
  await server.hold("busy");
  const waited = assert.rejects(client.lock("busy").acquire({ waitMs: 900_000 }), { reason: "WAIT_LIMIT_REACHED" });
  await waitForWaiters(client, "busy", 1);
  await server.advance(900_000);
  await Promise.all([lost, waited]);
  await kept.renew();
  await assert.rejects(server.advance(-1), /cannot advance time by -1 ms/);
  await assert.rejects(server.advance("5m" as unknown as number), { reason: "INVALID_ARGUMENT" });
});

test("a cut puts locks at risk, and loses them when the TTL has passed", async (t) => {
  let skippedMs = 0;
  const { server, link, client } = await start(t, {}, () => performance.now() + skippedMs);
  const handle = await client.lock("a").acquire();
  await link.cut();
  skippedMs = PATIENT.ttlMs / 2;
  await eventually(() => handle.atRisk);
  await link.restore();
  await eventually(() => !handle.atRisk);
  await link.cut();
  await server.advance(PATIENT.ttlMs);
  await server.hold("a");
  await eventually(() => handle.signal.aborted); // the client's own deadline is beyond the limit for a hang
  await link.restore();
  assert.ok(await client.lock("b").tryAcquire());
});

test("the controls require a single node", async (t) => {
  const cluster = await Server.start(3);
  t.after(() => cluster.stop());
  assert.throws(() => cluster.link(), /require a single node/);
  await assert.rejects(cluster.advance(1), /require a single node/);
});
