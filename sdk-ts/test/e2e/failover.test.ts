/** Failover under load, against a real three-node cluster. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";

import type { Client } from "../../src/index.js";
import { connectTo, Server } from "../support/server.js";

let cluster: Server;
let client: Client;

beforeEach(async () => {
  cluster = await Server.start(3);
  client = connectTo(cluster);
});

afterEach(async () => {
  await client.close({ release: true });
  await cluster.stop();
});

async function leader(): Promise<string> {
  const statuses = await Promise.all(cluster.urls.map((url) => client.admin.status(url)));
  return cluster.urls[statuses.findIndex((status) => status.nodeId === status.leaderId)]!;
}

async function killLeader(): Promise<void> {
  process.kill(cluster.pids[cluster.urls.indexOf(await leader())]!, "SIGKILL");
}

test("retries during a failover neither duplicate nor leak grants", async () => {
  const tokens = new Set<bigint>();
  const loops = Array.from({ length: 32 }, async (_, i) => {
    for (let round = 0; round < 10; round++) {
      await client.lock(`n/${i % 8}`).using((h) => {
        h.check();
        tokens.add(h.token);
      });
    }
  });
  await killLeader();
  await Promise.all(loops);
  assert.equal(tokens.size, 320);
  for await (const lock of client.listLocks("n")) assert.fail(`${lock.name} is still held`);
});
