// Read-write locks: readers share a lock, and one of them upgrades it for exclusive access.
//
// Run with `npm run --prefix sdk-ts example readwrite`.
import { createClient } from "@holdfast/client";

const endpoints = (process.env["HOLDFAST_ENDPOINTS"] ?? "http://127.0.0.1:7480").split(",");

await using client = createClient({ endpoints });
const catalog = client.lock("catalog");

const first = await catalog.shared().acquire();
const second = await catalog.shared().acquire();
console.log("two readers hold it together");

if ((await catalog.tryAcquire()) === undefined) console.log("a writer has to wait");

await second.release();
await first.upgrade();
console.log("the last reader upgrades, and writes");

await first.downgrade();
await catalog.shared().using(() => {
  console.log("it downgrades, and another reader comes in");
});
await first.release();
