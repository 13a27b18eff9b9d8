// Like ../go/main.go, with node-redlock. Usage: node contender.mjs ADDRESS NAME TTL_MS
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import Redis from "ioredis";
import Redlock from "redlock";

const [address, name, ttl] = process.argv.slice(2);
const redlock = new Redlock([new Redis(`redis://${address}`).on("error", () => {})], { retryCount: 0 });
const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
for (;;) {
  const lock = await redlock.acquire([name], Number(ttl)).catch(() => null);
  if (lock) {
    console.log("held");
    if ((await input.next()).done) process.exit();
    await lock.release().catch((error) => console.error(`node-redlock: ${error.message}`));
  }
  await setTimeout(20);
}
