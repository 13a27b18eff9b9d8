/** Closes clients that have held locks, cancelled waits and open watches. The process must then exit. */
import { createClient } from "../../src/index.js";

const endpoints = process.argv[2]!;

async function useAndClose(): Promise<void> {
  const client = createClient({ endpoints, ttlMs: 600_000, callTimeoutMs: 600_000 });
  const all = Array.from({ length: 50 }, (_, i) => client.lock(`close/all/${i}`).acquire());
  await client.lock("close/a").acquire();
  await Promise.all(all);
  const events = client.watch("close");
  await events.next();
  const controller = new AbortController();
  const waits = Array.from({ length: 50 }, () => client.lock("close/a").acquire({ signal: controller.signal }));
  setImmediate(() => controller.abort());
  await Promise.allSettled(waits);
  await client.close({ release: true });
}

createClient({ endpoints }); // an unused client must not keep the process alive
for (let i = 0; i < 3; i++) await useAndClose();
console.log("done");
