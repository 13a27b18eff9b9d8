/** Declaration scopes and permit counts, against a real server. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { setImmediate } from "node:timers/promises";

import type { Client } from "../../src/index.js";
import { connectTo, Server } from "../support/server.js";

let server: Server;
let client: Client;

before(async () => {
  server = await Server.start();
  client = connectTo(server);
});

after(async () => {
  await client.close({ release: true });
  await server.stop();
});

test("the outer declaration applies until its function ends", async () => {
  const { outliving } = await client.declare(["outer"]).run(async () => {
    const nested = client.declare(["inner"]).run(() => client.lock("inner").acquire());
    await assert.rejects(nested, { reason: "DECLARATION_VIOLATED" });
    return { outliving: setImmediate().then(() => client.lock("other").acquire()) };
  });
  assert.ok((await outliving).held);
});

test("an invalid permit count names its field", () => {
  for (const counts of [{ permits: 0 }, { take: 0 }, { take: 1.5 }, { permits: 2 ** 32 }]) {
    assert.throws(() => client.semaphore("pool", counts), { reason: "INVALID_ARGUMENT", field: Object.keys(counts)[0] });
  }
});
