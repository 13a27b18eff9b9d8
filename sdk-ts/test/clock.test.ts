/** Clocks that stand in for one that runs while the machine sleeps. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { bootClock, leapClock, SUSPEND_LEAP } from "../src/clock.js";

test("HF-11.2: a wall clock that ran ahead is a sleep, and one that drifts is none", () => {
  let mono = 0;
  let wall = 0;
  const clock = leapClock(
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
  assert.equal(clock(), mono + SUSPEND_LEAP);
  wall -= 5000;
  assert.equal(clock(), mono + SUSPEND_LEAP);
});

test("HF-11.2: the uptime is asked once in a millisecond, and as soon as either clock tells of more", () => {
  const at = { up: 5000, mono: 0, wall: 0 };
  let asked = 0;
  const uptime = (): number => {
    asked++;
    return at.up;
  };
  const clock = bootClock(
    uptime,
    () => at.mono,
    () => at.wall,
  );
  for (; at.mono < 1; at.mono += 0.125) assert.equal(clock(), at.mono);
  assert.equal(asked, 2); // and once at the beginning

  Object.assign(at, { mono: 0.875, up: 6000.875, wall: 1000 }); // a sleep
  assert.equal(clock(), 0.875 + 1020);
  Object.assign(at, { mono: 2, up: 7002 }); // another, and somebody has set the wall clock back
  assert.equal(clock(), 2 + 2020);
});
