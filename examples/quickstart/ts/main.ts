// Quick start: acquire a lock, do some work, and release the lock.
//
// Run with `npm run --prefix sdk-ts example quickstart`.
import { createClient, type Handle } from "@holdfast/client";

const endpoints = (process.env["HOLDFAST_ENDPOINTS"] ?? "http://127.0.0.1:7480").split(",");

const client = createClient({ endpoints });
await client.lock("orders/42").using(work);

/** Check the handle before each step, and send its token with every write (see the fencing example). */
function work(handle: Handle): void {
  handle.check();
  console.log(`holding ${handle.name}`);
  console.log(`has a fencing token: ${handle.token > 0n}`);
}
