/** Helpers for tests that use a real server: `$HOLDFAST_BIN`, or the repository's bin/holdfast. */
import * as path from "node:path";

import type { Client } from "../../src/index.js";

export { Server } from "../../src/testing.js";

export const ROOT = path.resolve(import.meta.dirname, "../../../..");
export const PACKAGE = path.join(ROOT, "sdk-ts");
process.env["HOLDFAST_BIN"] ??= path.join(ROOT, "bin/holdfast");

let count = 0;

/** Returns a lock name that no other test uses. */
export function uniqueName(): string {
  return `test/${process.pid}/${++count}`;
}

/** Polls every 5 ms until the condition is true, and throws after `timeoutMs`. */
export async function eventually(condition: () => boolean | Promise<boolean>, timeoutMs = 20_000): Promise<void> {
  const deadline = performance.now() + timeoutMs;
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error("timed out waiting for condition");
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

/** Waits until the queue of a lock has exactly `count` waiters. */
export async function waitForWaiters(client: Client, name: string, count: number): Promise<void> {
  await eventually(async () => (await client.getLock(name)).waitersTotal === count);
}
