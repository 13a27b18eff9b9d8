/** The parts of the Node platform that need no connection. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { createClient } from "../../src/index.js";
import { nodePlatform } from "../../src/platform/node.js";

test("createClient rejects empty or missing endpoints", () => {
  const expected = { reason: "INVALID_ARGUMENT", message: "endpoints: at least one is required" };
  assert.throws(() => createClient({ endpoints: [] }), expected);
  assert.throws(() => createClient({} as { endpoints: string }), expected);
});

test("each client has an independent async context", async () => {
  const [a, b] = [nodePlatform().createContext<string>(), nodePlatform().createContext<string>()];
  await a.run("a", () =>
    b.run("b", async () => {
      await Promise.resolve();
      assert.deepEqual([a.get(), b.get()], ["a", "b"]);
      assert.deepEqual(
        a.run(undefined, () => [a.get(), b.get()]),
        [undefined, "b"],
      );
    }),
  );
  assert.deepEqual([a.get(), b.get()], [undefined, undefined]);
});
