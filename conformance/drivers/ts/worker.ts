/** A worker thread with a client of its own, for the extra `worker`. */
import { workerData } from "node:worker_threads";

import { createClient } from "@holdfast/client";

const { endpoints, namespace } = workerData as { endpoints: string[]; namespace: string };
const client = createClient({ endpoints, namespace });
const handle = await client.lock("worker/1").acquire();
await handle.release();
await client.close();
