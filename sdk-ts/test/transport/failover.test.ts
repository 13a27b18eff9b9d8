/** Leader discovery and failover against a real three-node cluster. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";

import { createClient as connect } from "@connectrpc/connect";
import { createConnectTransport } from "@connectrpc/connect-web";

import { ClusterService } from "../../src/gen/holdfast/v1/cluster_pb.js";
import { type Client, createClient } from "../../src/index.js";
import { eventually, Server } from "../support/server.js";

let cluster: Server;
let client: Client;

beforeEach(async () => {
  cluster = await Server.start(3);
  client = createClient({ endpoints: cluster.urls });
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

test("locks, tokens and waiters survive a leader crash", async () => {
  await using other = createClient({ endpoints: cluster.urls });
  const h = await client.lock("a").acquire();
  const wait = other.lock("a").acquire();
  await eventually(async () => (await client.getLock("a")).waitersTotal === 1);
  await killLeader();
  for (let i = 0; i < 20; i++) {
    await client.lock(`b/${i}`).using(() => h.check());
  }
  const info = await client.getLock("a");
  assert.equal(info.holders[0]?.grant.token, h.token);
  assert.equal(info.waitersTotal, 1);
  await h.release();
  const next = await wait;
  assert.ok(next.token > h.token);
  await next.release();
});

test("HF-11.7: a client configured with one follower works across a leadership transfer", async () => {
  const leaderUrl = await leader();
  const follower = cluster.urls.find((url) => url !== leaderUrl)!;
  await using followerClient = createClient({ endpoints: follower });
  await followerClient.lock("x").using((h) => h.check());
  const status = await followerClient.admin.status(leaderUrl);
  assert.equal(status.nodeId, status.leaderId);
  await connect(ClusterService, createConnectTransport({ baseUrl: leaderUrl })).transferLeadership({});
  await followerClient.lock("x").using((h) => h.check());
});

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
