/** Suspend detection, with fake time sources. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { bootClock, SUSPEND_JUMP_MS, suspendDetectingClock } from "../../src/platform/clock.js";

test("HF-11.2: a forward jump of the wall clock counts as a suspend, but drift does not", () => {
  let mono = 0;
  let wall = 0;
  const clock = suspendDetectingClock(
    () => mono,
    () => wall,
  );
  for (let second = 0; second < 48 * 3600; second++) {
    mono += 1000;
    wall += 1000.02;
    clock();
  }
  assert.equal(clock(), mono);
  wall += 1002;
  assert.equal(clock(), mono + SUSPEND_JUMP_MS);
  wall -= 5000;
  assert.equal(clock(), mono + SUSPEND_JUMP_MS);
});

test("HF-11.2: uptime is reread only after either clock advances by 1 ms", () => {
  const time = { up: 5000, mono: 0, wall: 0 };
  let uptimeReads = 0;
  const uptime = (): number => {
    uptimeReads++;
    return time.up;
  };
  const clock = bootClock(
    uptime,
    () => time.mono,
    () => time.wall,
  );
  for (; time.mono < 1; time.mono += 0.125) assert.equal(clock(), time.mono);
  assert.equal(uptimeReads, 2); // includes the read at construction

  Object.assign(time, { mono: 0.875, up: 6000.875, wall: 1000 }); // suspend for 1 s
  assert.equal(clock(), 0.875 + 1020);
  Object.assign(time, { mono: 2, up: 7002 }); // suspend again, with the wall clock set back
  assert.equal(clock(), 2 + 2020);
});
