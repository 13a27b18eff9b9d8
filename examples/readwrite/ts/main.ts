// Read-write locks: readers share a lock, and one of them upgrades it for exclusive access.
//
// Run with `npm run --prefix sdk-ts example readwrite`.
import { createClient } from "@holdfast/client";

const endpoints = (process.env["HOLDFAST_ENDPOINTS"] ?? "http://127.0.0.1:7480").split(",");

await using client = createClient({ endpoints });
const catalog = client.lock("catalog");

const first = await catalog.shared().acquire();
const second = await catalog.shared().acquire();
console.log("two readers share the lock");

if ((await catalog.tryAcquire()) === undefined) console.log("the readers block a writer");

await second.release();
await first.upgrade();
console.log("the remaining reader upgraded to an exclusive lock");

await first.downgrade();
await catalog.shared().using(() => {
  console.log("after a downgrade, another reader acquired the lock");
});
await first.release();
