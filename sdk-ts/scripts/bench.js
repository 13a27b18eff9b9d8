// Generates the TypeScript SDK's load for `make bench`. For each input line "CALLERS MILLISECONDS", it
// prints the number of acquires and releases completed.
import { createInterface } from "node:readline";
import { createClient } from "@holdfast/client";

const client = createClient({ endpoints: process.env.HOLDFAST_ENDPOINTS.split(",") });
for await (const line of createInterface({ input: process.stdin })) {
  const [callers, milliseconds] = line.split(" ").map(Number);
  const end = performance.now() + milliseconds;
  let operations = 0;
  const loop = async (name) => {
    while (performance.now() < end) {
      const handle = await client.lock(name).acquire();
      await handle.release();
      operations += 2;
    }
  };
  await Promise.all(Array.from({ length: callers }, (_, i) => loop(`bench/ts-${i}`)));
  console.log(String(operations));
}
await client.close();
