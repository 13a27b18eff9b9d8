/** A worker thread that increments a shared counter non-atomically under a lock. */
import { parentPort, workerData } from "node:worker_threads";

import { createClient } from "../../src/index.js";

const { endpoints, memory, rounds } = workerData as {
  endpoints: string;
  memory: SharedArrayBuffer;
  rounds: number;
};
const cell = new Int32Array(memory);

await using client = createClient({ endpoints, ttlMs: 600_000, callTimeoutMs: 600_000 });
for (let i = 0; i < rounds; i++) {
  await client.lock("workers/cell").using(async (h) => {
    const before = cell[0]!;
    await new Promise((resolve) => setImmediate(resolve));
    h.check();
    cell[0] = before + 1;
  });
}
parentPort?.postMessage("done");
