/** Acquires and releases a lock in a worker thread, for the SDK-specific `worker` command. */
import { workerData } from "node:worker_threads";

import { createClient } from "@holdfast/client";

const { endpoints, namespace } = workerData as { endpoints: string[]; namespace: string };
const client = createClient({ endpoints, namespace });
const handle = await client.lock("worker/1").acquire();
await handle.release();
await client.close();
