import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import * as path from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";

import { Server, uniqueName } from "../support/server.js";

test("HF-11.37: the lock of a collected handle is logged, and released at the session's deadline", async () => {
  await using server = await Server.start();
  const program = path.join(import.meta.dirname, "../programs/drop_handles.js");
  const args = ["--expose-gc", program, server.url, uniqueName()];
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 60_000 });
  assert.deepEqual(JSON.parse(stdout), { before: 9, after: ["kept", "signal", "listener", "block"], kept: true });
});
