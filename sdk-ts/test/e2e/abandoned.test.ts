import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import * as path from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";

import { HANG_MS, Server, uniqueName } from "../support/server.js";

test("HF-11.37: the runtime collects exactly the handles that nothing observes", async () => {
  await using server = await Server.start();
  const program = path.join(import.meta.dirname, "../programs/drop_handles.js");
  const args = ["--expose-gc", program, server.url, uniqueName()];
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: HANG_MS });
  assert.deepEqual(JSON.parse(stdout), { collected: ["cached", "field", "plain", "race", "run"], held: 9, kept: true });
});
