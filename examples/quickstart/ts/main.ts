// Quickstart holds a lock while it works, and gives it back.
//
//     npm run --prefix sdk-ts example quickstart    against http://127.0.0.1:7480, or $HOLDFAST_ENDPOINTS
import { createClient, type Handle } from "@holdfast/client";

const endpoints = (process.env["HOLDFAST_ENDPOINTS"] ?? "http://127.0.0.1:7480").split(",");

const client = createClient({ endpoints });
await client.lock("orders/42").using(work);

/** Look before each step whether the lock is still held, and hand the token to whatever is written to:
 * see the fencing example. */
function work(handle: Handle): void {
  handle.check();
  console.log(`holding ${handle.name}`);
  console.log(`working with a token: ${handle.token > 0n}`);
}
