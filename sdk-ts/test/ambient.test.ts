/** What a client knows of the flow in which it is called, in Node. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { nodePlatform } from "../src/node.js";

test("each client has its own value", async () => {
  const [a, b] = [nodePlatform().ambient<string>(), nodePlatform().ambient<string>()];
  await a.run("a", () =>
    b.run("b", async () => {
      await Promise.resolve();
      assert.deepEqual([a.get(), b.get()], ["a", "b"]);
      assert.deepEqual(a.run(undefined, () => [a.get(), b.get()]), [undefined, "b"]);
    }),
  );
  assert.deepEqual([a.get(), b.get()], [undefined, undefined]);
});

// Node puts the value of each storage on every promise. After a thousand clients an await took over a hundred times as long.
test("promises do not grow with the clients that there have been", () => {
  const marks = (): number => Object.getOwnPropertySymbols(Promise.resolve()).length;
  const use = (): void => nodePlatform().ambient<number>().run(1, () => undefined);
  use();
  const before = marks();
  for (let i = 0; i < 10; i++) use();
  assert.equal(marks(), before);
});
