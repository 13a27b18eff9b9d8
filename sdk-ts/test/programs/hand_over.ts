/** Hands a lock to a waiter. The arguments are the endpoint and, optionally, the TLS options as JSON. */
import dns from "node:dns";

import { createClient } from "../../src/index.js";

Object.assign(dns.promises, { lookup: () => Promise.resolve([{ address: "127.0.0.1", family: 4 }]) });

const [endpoints, tls] = process.argv.slice(2) as [string, string?];
const client = createClient({ endpoints, ttlMs: 600_000, callTimeoutMs: 600_000, ...(tls && { tls: JSON.parse(tls) as object }) });
const lock = client.lock(`runtimes/${process.pid}`);
const holding = await lock.acquire();
const waiting = lock.using({ background: true }, () => "locked");
while ((await client.getLock(holding.name)).waitersTotal === 0);
await holding.release();
console.log(await waiting);
await lock.acquire(); // released at exit
console.log(holding.name);
