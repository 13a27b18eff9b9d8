// Read-write locks: readers share a lock, and one of them upgrades it for exclusive access.
//
// Run with `npm run --prefix sdk-ts example readwrite`.
import { createClient } from "@holdfast/client";

const endpoints = (process.env["HOLDFAST_ENDPOINTS"] ?? "http://127.0.0.1:7480").split(",");

await using client = createClient({ endpoints });
await using other = createClient({ endpoints });
const catalog = client.lock("catalog");
const otherCatalog = other.lock("catalog");

await catalog.shared().using(async (handle) => {
  await otherCatalog.shared().using(async () => {
    console.log("two readers share the lock");
    if ((await otherCatalog.tryAcquire()) === undefined) console.log("the readers block a writer");
  });

  await handle.upgrade();
  console.log("the remaining reader upgraded to an exclusive lock");

  await handle.downgrade();
  await otherCatalog.shared().using(() => console.log("after a downgrade, another reader acquired the lock"));
});
