// Leader election: three candidates lead one after another while an observer reports each leader.
//
// Run with `npm run --prefix sdk-ts example election`.
import { createClient } from "@holdfast/client";

const endpoints = (process.env["HOLDFAST_ENDPOINTS"] ?? "http://127.0.0.1:7480").split(",");
const election = "jobs/scheduler";
const candidates = ["candidate-1", "candidate-2", "candidate-3"];

// Each leader resigns once the observer has seen it.
const seen = new Map(candidates.map((name) => [name, new AbortController()]));
const campaigns = [...seen].map(([name, { signal }]) => campaign(name, signal));

await using client = createClient({ endpoints });
let leaders = 0;
for await (const leader of client.election(election).observe()) {
  console.log(`leader ${++leaders} of ${candidates.length}`);
  seen.get(leader.value)?.abort();
  if (leaders === candidates.length) break;
}
await Promise.all(campaigns);
console.log("all candidates have served as leader");

/** Waits to become the leader, leads until `done` is aborted, and then resigns. */
async function campaign(name: string, done: AbortSignal): Promise<void> {
  await using client = createClient({ endpoints });
  await using leadership = await client.election(election).campaign(name);
  const stop = AbortSignal.any([done, leadership.signal]); // also stop if leadership is lost
  if (!stop.aborted) await new Promise((resolve) => stop.addEventListener("abort", resolve));
  leadership.check();
}
