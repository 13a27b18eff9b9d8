// Pools: take any free phone from a list, and then a second one.
//
// Run with `npm run --prefix sdk-ts example pool`.
import { createClient } from "@holdfast/client";

const endpoints = (process.env["HOLDFAST_ENDPOINTS"] ?? "http://127.0.0.1:7480").split(",");

await using client = createClient({ endpoints });

const phones = client.pool("phones", ["pixel", "iphone"]);
await phones.using(async (caller) => {
  console.log(`calling from ${caller}`);
  await phones.using((callee) => console.log(`answering on ${callee}`));
});
