// Leader election: a leader changes its value and resigns, and an observer reports each change.
//
// Run with `npm run --prefix sdk-ts example election`.
import { EventEmitter, on } from "node:events";

import { createClient } from "@holdfast/client";

const endpoints = (process.env["HOLDFAST_ENDPOINTS"] ?? "http://127.0.0.1:7480").split(",");

await using client = createClient({ endpoints });
const election = client.election("jobs/scheduler");

// The leader waits for the observer at each step.
const observer = new EventEmitter();
const seen = on(observer, "seen");
const leading = election.lead("host-1 (starting)", async () => {
  await seen.next();
  await election.proclaim("host-1 (ready)");
  await seen.next(); // Returning resigns.
});

for await (const leader of election.observe()) {
  if (leader.vacant) break;
  console.log(`leader: ${leader.value}`);
  observer.emit("seen");
}
console.log("no leader");
await leading;
