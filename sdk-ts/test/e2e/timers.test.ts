/** The client keeps real time while the application's tests mock it. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import * as path from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";

import { connectTo, HANG_MS, Server } from "../support/server.js";

test("the client works while a test mocks its timers", async (t) => {
  await using server = await Server.start();
  t.mock.timers.enable({ apis: ["setTimeout", "setInterval", "setImmediate", "Date"], now: Date.now() });
  await using client = connectTo(server);
  await client.lock("a").using(async (handle) => {
    t.mock.timers.tick(3_600_000);
    await assert.rejects(client.lock("a").acquire({ background: true, waitMs: 50 }), { reason: "WAIT_LIMIT_REACHED" });
    handle.check();
  });
  assert.equal((await client.getLock("a")).holders.length, 0);
});

test("the client works if fake timers were installed before it was imported", async () => {
  await using server = await Server.start();
  const program = path.join(import.meta.dirname, "../programs/fake_timers_first.js");
  const { stdout } = await promisify(execFile)(process.execPath, [program, server.url], { timeout: HANG_MS });
  assert.equal(stdout, "WAIT_LIMIT_REACHED\n");
});
