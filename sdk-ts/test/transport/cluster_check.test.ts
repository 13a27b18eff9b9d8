import assert from "node:assert/strict";
import { test } from "node:test";

import { createClient } from "../../src/index.js";
import { eventually, Server } from "../support/server.js";

test("HF-11.13: the error names endpoints and clusters", async () => {
  await using a = await Server.start();
  await using b = await Server.start();
  const logged: string[] = [];
  await using client = createClient({ endpoints: [a.url, b.url], logger: { error: (line) => logged.push(line) } });
  await client.acquireDetached("first").catch(() => undefined); // on a busy machine the second response may be late
  await eventually(() => logged.some((line) => line.includes("endpoints belong to different clusters")));
  for (const { url } of [a, b]) {
    await assert.rejects(client.acquireDetached("a"), { reason: "FORKED", message: new RegExp(`${url} is in c-\\w+`) });
  }
});
