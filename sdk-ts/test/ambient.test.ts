/** Async context propagation in Node. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { nodePlatform } from "../src/node.js";

test("each client has an independent async context", async () => {
  const [a, b] = [nodePlatform().createContext<string>(), nodePlatform().createContext<string>()];
  await a.run("a", () =>
    b.run("b", async () => {
      await Promise.resolve();
      assert.deepEqual([a.get(), b.get()], ["a", "b"]);
      assert.deepEqual(a.run(undefined, () => [a.get(), b.get()]), [undefined, "b"]);
    }),
  );
  assert.deepEqual([a.get(), b.get()], [undefined, undefined]);
});

// Node attaches every AsyncLocalStorage to every promise, so one storage per client would slow down
// the whole process.
test("promise overhead does not grow with the number of clients", () => {
  const symbolCount = (): number => Object.getOwnPropertySymbols(Promise.resolve()).length;
  const useNewContext = (): void => nodePlatform().createContext<number>().run(1, () => undefined);
  useNewContext();
  const before = symbolCount();
  for (let i = 0; i < 10; i++) useNewContext();
  assert.equal(symbolCount(), before);
});
