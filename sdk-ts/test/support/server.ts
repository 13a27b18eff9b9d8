/** Helpers for tests that use a real server: `$HOLDFAST_BIN`, or the repository's bin/holdfast. */
import * as path from "node:path";

import { type Client, createClient, type NodeClientOptions } from "../../src/index.js";
import { Server } from "../../src/testing.js";

export { Server };

export const ROOT = path.resolve(import.meta.dirname, "../../../..");
export const PACKAGE = path.join(ROOT, "sdk-ts");
process.env["HOLDFAST_BIN"] ??= path.join(ROOT, "bin/holdfast");

/** Real time only detects a hang. A passing test never waits this long. */
export const HANG_MS = 120_000;
/** Client options with which no session expires and no call times out, however slow the machine is. */
export const PATIENT = { ttlMs: 600_000, callTimeoutMs: 600_000 };

/** Returns a patient client of a server. */
export function connectTo(server: Server, options: Partial<NodeClientOptions> = {}): Client {
  return createClient({ endpoints: server.urls, ...PATIENT, ...options });
}

let count = 0;

/** Returns a lock name that no other test uses. */
export function uniqueName(): string {
  return `test/${process.pid}/${++count}`;
}

/** Polls every 5 ms until the condition is true. */
export async function eventually(condition: () => boolean | Promise<boolean>): Promise<void> {
  const deadline = performance.now() + HANG_MS;
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error("timed out waiting for condition");
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

/** Waits until the queue of a lock has exactly `count` waiters. */
export async function waitForWaiters(client: Client, name: string, count: number): Promise<void> {
  await eventually(async () => (await client.getLock(name)).waitersTotal === count);
}
