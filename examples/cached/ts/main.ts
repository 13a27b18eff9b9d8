// Cached locks: take one lock 1,000 times with hardly any requests, and then let another client have it.
//
// Run with `npm run --prefix sdk-ts example cached`.
import { createClient } from "@holdfast/client";

const endpoints = (process.env["HOLDFAST_ENDPOINTS"] ?? "http://127.0.0.1:7480").split(",");

await using client = createClient({ endpoints });
await using other = createClient({ endpoints });

// Reuse repeats the fencing token, and a crash would block the name for the session's TTL.
const account = client.lock("accounts/7", { cached: true });
let balance = 0;
for (let i = 0; i < 1000; i++) await account.using(() => balance++);
console.log(`balance: ${balance}`);

// The first client still keeps the grant, which the server now recalls.
await other.lock("accounts/7").using(() => console.log("another client has the lock"));
