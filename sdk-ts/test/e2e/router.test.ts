/** A namespace that moves between two real clusters. The conformance suite covers sessions and watches. */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { promisify } from "node:util";

import { createClient } from "../../src/index.js";
import { PATIENT, waitForWaiters } from "../support/server.js";

test("sessionless calls follow a move (HF-11.30, HF-11.31)", async (t) => {
  const binary = process.env["HOLDFAST_BIN"]!;
  const dev = spawn(binary, "dev --clusters 2 --temporary --client-port 0 --until-stdin-ends -o json".split(" "));
  t.after(() => void dev.stdin.end());
  const [line] = (await once(createInterface(dev.stdout), "line")) as [string];
  const [endpoints] = (JSON.parse(line) as { clusters: { c1: [string] } }).clusters.c1;
  const client = createClient({ endpoints, namespace: "shop", ...PATIENT });
  const fresh = createClient({ endpoints, namespace: "shop", ...PATIENT });
  t.after(() => Promise.all([client, fresh].map((c) => c.close({ release: true }))));

  const { clusterId } = await client.admin.status();
  await client.admin.freeze("a", "test");
  const waiting = client.acquireDetached("a", { ttlMs: PATIENT.ttlMs });
  await waitForWaiters(client, "a", 1);
  await promisify(execFile)(binary, ["namespace", "move", "shop", "--to", "c2", "--endpoints", endpoints]);
  await client.admin.thaw("a");
  const { ref } = await waiting;
  await client.releaseDetached(ref);
  assert.equal((await client.admin.status()).clusterId, clusterId);
  // A redirect is not an attempt that may have released the grant.
  await assert.rejects(fresh.releaseDetached(ref), { reason: "SESSION_EXPIRED" });
});
