/** Drops handles in several ways, and prints those that were reported, and how many locks are held. Requires --expose-gc. */
import { setTimeout as sleep } from "node:timers/promises";

import { createClient, type Handle } from "../../src/index.js";

const [endpoints, prefix] = process.argv.slice(2) as [string, string];
const warnings: string[] = [];
const client = createClient({ endpoints, ttlMs: 600_000, callTimeoutMs: 600_000, logger: { warn: (message) => warnings.push(message) } });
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
const names = warnings.map((message) => /(\w+) was garbage collected/.exec(message)?.[1]);
console.log(JSON.stringify({ collected: names.sort(), held: (await held()).length, kept: kept.held }));
await client.close({ release: true });
