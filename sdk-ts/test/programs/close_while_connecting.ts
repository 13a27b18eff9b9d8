/** Closes a client that is connecting to an address that drops packets. The process must then exit. */
import { createClient, type HoldfastError } from "../../src/index.js";

const client = createClient({ endpoints: process.argv[2]!, callTimeoutMs: 200 });
console.log(await client.getLock("a").catch((e: unknown) => (e as HoldfastError).reason));
await client.close();
