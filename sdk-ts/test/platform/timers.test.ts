import assert from "node:assert/strict";
import { test } from "node:test";

import { suspendDetectingClock } from "../../src/platform/clock.js";
import { startInterval, startTimer } from "../../src/platform/timers.js";

test("a mocked date is not taken for a suspend", (t) => {
  const clock = suspendDetectingClock();
  const before = clock();
  t.mock.timers.enable({ apis: ["setTimeout", "setInterval", "setImmediate", "Date"], now: Date.now() + 3_600_000 });
  assert.ok(clock() - before < 3_600_000);
});

test("HF-11.9: timers do not keep the process alive", () => {
  for (const start of [startTimer, startInterval]) {
    const timer = start(() => undefined, 1000);
    assert.equal(timer.hasRef(), false);
    timer.close();
  }
});
