/** Drops handles in several ways, and prints the warnings and the locks that remain. Requires --expose-gc. */
import { setTimeout as sleep } from "node:timers/promises";

import { createClient, type Handle } from "../../src/index.js";

const [endpoints, prefix] = process.argv.slice(2) as [string, string];
const warnings: string[] = [];
const client = createClient({ endpoints, ttlMs: 6000, logger: { warn: (message) => warnings.push(message) } });
const acquire = (name: string): Promise<Handle> => client.lock(`${prefix}/${name}`).acquire();

class Job {
  handle: Handle | undefined;

  async start(): Promise<void> {
    this.handle = await client.lock(`${prefix}/field`).acquire();
  }
}

async function held(): Promise<string[]> {
  const names = ["plain", "field", "run", "race", "cached", "kept", "signal", "listener", "block"];
  const locks = await Promise.all(names.map((name) => client.getLock(`${prefix}/${name}`)));
  return names.filter((_, i) => locks[i]!.holders.length > 0);
}

async function dropHandles(): Promise<void> {
  await acquire("plain");
  await client.lock(`${prefix}/cached`, { cached: true }).using(() => undefined);
  await client.lock(`${prefix}/cached`, { cached: true }).acquire();
  await new Job().start();
  await client.run(() => acquire("run").then(() => undefined));
  await Promise.race([acquire("race"), Promise.resolve()]);
  (await acquire("signal")).signal.addEventListener("abort", () => undefined);
  (await acquire("listener")).addEventListener("lost", () => undefined);
  void client.lock(`${prefix}/block`).using(() => new Promise(() => undefined));
}

const kept = await acquire("kept");
await dropHandles();
const collected = (): string[] => warnings.filter((message) => /drop_handles\.js|reused cached lock/.test(message));
while (collected().length < 5) {
  await sleep(100);
  globalThis.gc!();
}
const before = await held();
while ((await held()).length > 4) await sleep(100);
console.log(JSON.stringify({ before: before.length, after: await held(), kept: kept.held }));
await client.close({ release: true });
