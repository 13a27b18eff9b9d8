// Measures the speedup from batching (64 concurrent loops against one) and the slowdown of an owner
// that holds 5,000 leases.
//
// Usage: npm run bench [seconds]
//
// Starts a temporary server unless $HOLDFAST_ENDPOINTS is set.
import { createClient } from "@holdfast/client";
import { Server } from "@holdfast/client/testing";

const seconds = Number(process.argv[2] ?? 5);
const HELD_LEASES = 5000;
const ROUNDS = 5;

/** Returns operations per second. An acquire and a release count as one operation each. */
async function measure(client, loops) {
  let operations = 0;
  const startedAt = performance.now();
  const loop = async (i) => {
    while (performance.now() - startedAt < seconds * 1000) {
      const handle = await client.lock(`bench/${i}`).acquire();
      await handle.release();
      operations += 2;
    }
  };
  await Promise.all(Array.from({ length: loops }, (_, i) => loop(i)));
  return (operations * 1000) / (performance.now() - startedAt);
}

/**
 * Returns locks per second for one owner. Each lock expires first, the worst case for the expiry
 * heap.
 */
async function measureOwner(owner) {
  let locks = 0;
  const startedAt = performance.now();
  for (; performance.now() - startedAt < (seconds * 1000) / ROUNDS; locks++) {
    await (await owner.lock("bench/alone").acquire({ maxHoldMs: 900 })).release();
  }
  return (locks * 1000) / (performance.now() - startedAt);
}

/** Returns the median throughput of an owner with many leases, relative to an owner with none. */
async function measureHeldLeaseRatio(endpoints) {
  const clients = [createClient({ endpoints }), createClient({ endpoints })];
  const [emptyOwner, loadedOwner] = clients.map((each) => each.owner());
  await Promise.all(
    Array.from({ length: HELD_LEASES }, (_, i) => loadedOwner.lock(`bench/held/${i}`).acquire({ leaseMs: 3_600_000 })),
  );
  const ratios = [];
  for (let round = 0; round < ROUNDS; round++)
    ratios.push((await measureOwner(loadedOwner)) / (await measureOwner(emptyOwner)));
  await Promise.all(clients.map((each) => each.close()));
  return ratios.sort((a, b) => a - b)[ROUNDS >> 1];
}

const externalEndpoints = process.env.HOLDFAST_ENDPOINTS?.split(",");
const server = externalEndpoints === undefined ? await Server.start() : undefined;
const client = createClient({ endpoints: externalEndpoints ?? server.urls });
await measure(client, 64); // warm-up
const serialRate = await measure(client, 1);
const concurrentRate = await measure(client, 64);
await client.close();
const ratio = await measureHeldLeaseRatio(externalEndpoints ?? server.urls);
await server?.stop();
for (const [loops, rate] of [
  [1, serialRate],
  [64, concurrentRate],
]) {
  console.log(`${String(loops).padStart(3)} loops: ${rate.toFixed(0).padStart(8)} ops/s`);
}
console.log(`batching speedup: ${(concurrentRate / serialRate).toFixed(1)}x`);
if (concurrentRate < 5 * serialRate) {
  console.error("expected a batching speedup of at least 5x");
  process.exitCode = 1;
}
console.log(`relative throughput while holding ${HELD_LEASES} leases: ${ratio.toFixed(2)}`);
if (ratio < 0.5) {
  console.error("expected a relative throughput of at least 0.5");
  process.exitCode = 1;
}
