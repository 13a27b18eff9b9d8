// Partition groups: one member owns four partitions, and a second takes over two of them.
//
// Run with `npm run --prefix sdk-ts example group`.
import { EventEmitter, on } from "node:events";
import { aborted } from "node:util";

import { createClient, type Handle } from "@holdfast/client";

const endpoints = (process.env["HOLDFAST_ENDPOINTS"] ?? "http://127.0.0.1:7480").split(",");

await using client = createClient({ endpoints });

const progress = new EventEmitter();
const started = on(progress, "started");

async function consume(partition: number, handle: Handle): Promise<void> {
  progress.emit("started", partition);
  await aborted(handle.signal, handle); // The partition's work goes here.
}

const stop = new AbortController();
const members = []; // Usually one for each process.
for (const share of [4, 2]) {
  members.push(client.group("consumers", 4).run({ signal: stop.signal }, consume));
  for (let i = 0; i < share; i++) await started.next();
  console.log(`a member joined and started ${share} partitions`);
}
stop.abort();
await Promise.all(members);
