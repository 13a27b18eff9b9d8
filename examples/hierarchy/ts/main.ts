// Hierarchical locks: a lock on a name also covers every name below it.
//
// Run with `npm run --prefix sdk-ts example hierarchy`.
import { createClient, type Lock } from "@holdfast/client";

const endpoints = (process.env["HOLDFAST_ENDPOINTS"] ?? "http://127.0.0.1:7480").split(",");

await using client = createClient({ endpoints });
await using other = createClient({ endpoints });

// Sibling names do not conflict. lockAll acquires both atomically.
await client.lockAll(["projects/7/a.txt", "projects/7/b.txt"]).using(async () => {
  console.log("locked two files in projects/7");

  await expectHeld(other.lock("projects/7"));
  console.log("the file locks block a lock on projects/7");

  await other.lock("projects/70").using(() => console.log("the file locks do not block projects/70"));
});

const project = client.lock("projects/7");
const file = other.lock("projects/7/a.txt");
await project.shared().using(async () => {
  await file.shared().using((handle) => handle.check());
  await expectHeld(file);
  console.log("a shared lock on projects/7 allows readers and blocks writers");
});

async function expectHeld(lock: Lock): Promise<void> {
  if ((await lock.tryAcquire()) !== undefined) throw new Error("expected the lock to be held");
}
