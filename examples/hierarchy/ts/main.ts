// Hierarchical locks: a lock on a name also covers every name below it.
//
// Run with `npm run --prefix sdk-ts example hierarchy`.
import { createClient, type Lock } from "@holdfast/client";

const endpoints = (process.env["HOLDFAST_ENDPOINTS"] ?? "http://127.0.0.1:7480").split(",");

await using client = createClient({ endpoints });

{
  // Sibling names do not conflict. lockAll acquires both atomically.
  await using files = await client.lockAll(["projects/7/a.txt", "projects/7/b.txt"]).acquire();
  files.check();
  console.log("locked two files in projects/7");

  await expectHeld(client.lock("projects/7"));
  console.log("the file locks block a lock on projects/7");

  await using sibling = await client.lock("projects/70").acquire();
  sibling.check();
  console.log("the file locks do not block projects/70");
}

await using project = await client.lock("projects/7").shared().acquire();
await using file = await client.lock("projects/7/a.txt").shared().acquire();
await expectHeld(client.lock("projects/7/a.txt"));
if (project.held && file.held) {
  console.log("a shared lock on projects/7 allows readers and blocks writers");
}

async function expectHeld(lock: Lock): Promise<void> {
  if ((await lock.tryAcquire()) !== undefined) throw new Error("expected the lock to be held");
}
