// What batching brings: operations a second of one loop, and of 64 through one client. And what is left of the
// first when its owner holds many leases.
//
//     npm run bench [seconds]      against a server of its own, or those of $HOLDFAST_ENDPOINTS
import { createClient } from "@holdfast/client";
import { Server } from "@holdfast/client/testing";

const seconds = Number(process.argv[2] ?? 5);
const HELD = 5000;
const ROUNDS = 5;

/** Acquire and release count one each. */
async function measure(client, loops) {
  let operations = 0;
  const begun = performance.now();
  const loop = async (i) => {
    while (performance.now() - begun < seconds * 1000) {
      const handle = await client.lock(`bench/${i}`).acquire();
      await handle.release();
      operations += 2;
    }
  };
  await Promise.all(Array.from({ length: loops }, (_, i) => loop(i)));
  return (operations * 1000) / (performance.now() - begun);
}

/** Locks a second of one owner, each with a deadline that comes before all others. */
async function alone(owner) {
  let locks = 0;
  const begun = performance.now();
  for (; performance.now() - begun < (seconds * 1000) / ROUNDS; locks++) {
    await (await owner.lock("bench/alone").acquire({ maxHoldMs: 900 })).release();
  }
  return (locks * 1000) / (performance.now() - begun);
}

/** Measure in turns through two clients, of which one has many leases. */
async function growth(endpoints) {
  const clients = [createClient({ endpoints }), createClient({ endpoints })];
  const [bare, full] = clients.map((each) => each.owner());
  await Promise.all(Array.from({ length: HELD }, (_, i) => full.lock(`bench/held/${i}`).acquire({ leaseMs: 3_600_000 })));
  const ratios = [];
  for (let round = 0; round < ROUNDS; round++) ratios.push((await alone(full)) / (await alone(bare)));
  await Promise.all(clients.map((each) => each.close()));
  return ratios.sort((a, b) => a - b)[ROUNDS >> 1];
}

const running = process.env.HOLDFAST_ENDPOINTS?.split(",");
const own = running === undefined ? await Server.start() : undefined;
const client = createClient({ endpoints: running ?? own.urls });
await measure(client, 64); // warm
const one = await measure(client, 1);
const many = await measure(client, 64);
await client.close();
const left = await growth(running ?? own.urls);
await own?.stop();
for (const [loops, rate] of [
  [1, one],
  [64, many],
]) {
  console.log(`${String(loops).padStart(3)} loops: ${rate.toFixed(0).padStart(8)} operations a second`);
}
console.log(`${(many / one).toFixed(1)} times as many`);
if (many < 5 * one) {
  console.error("batching should bring at least 5 times as many");
  process.exitCode = 1;
}
console.log(`holding ${HELD} leases: ${left.toFixed(2)} of it`);
if (left < 0.5) {
  console.error("at least half should be left");
  process.exitCode = 1;
}
