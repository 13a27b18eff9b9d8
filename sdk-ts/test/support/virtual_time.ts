/**
 * Importing this module runs every test of a file on its own virtual clock. As in Go's `testing/synctest`, the clock
 * jumps to the next timer whenever the test and the SDK have nothing else to do. Such a test must do no I/O.
 */
import { after, beforeEach } from "node:test";

import { VirtualTime } from "../../src/scripted/virtual_time.js";

/** The clock of the current test. */
export let time: VirtualTime;
let current: VirtualTime | undefined;
const waiters = new Map<() => void, () => boolean>();

async function drive(own: VirtualTime): Promise<void> {
  for (;;) {
    await own.settle();
    if (current !== own) return;
    const ready = [...waiters].filter(([, condition]) => condition());
    if (ready.length === 0) own.skipToNextTimer();
    for (const [resolve] of ready) {
      waiters.delete(resolve);
      resolve();
    }
  }
}

beforeEach(() => {
  waiters.clear();
  current = time = new VirtualTime();
  time.install();
  drive(time).catch((e: unknown) => {
    console.error(e);
    process.exit(1); // the test would wait forever
  });
});

after(() => (current = undefined));

/** Lets time pass until the SDK is idle and `condition` is true. */
export function until(condition: () => boolean): Promise<void> {
  return new Promise((resolve) => waiters.set(resolve, condition));
}

/** Waits until the SDK is idle, without moving the clock. */
export function settle(): Promise<void> {
  return until(() => true);
}

/** Lets `ms` pass, and everything happen that is due by then. */
export function sleep(ms: number): Promise<void> {
  return time.sleep(ms).then(settle);
}

/** Returns the milliseconds that `fn` takes. */
export async function elapsed(fn: () => Promise<unknown>): Promise<number> {
  const startUs = time.nowUs;
  await fn();
  return (time.nowUs - startUs) / 1000;
}

/** A clock that follows virtual time. Setting `now` moves it without firing timers, as a suspend of the machine does. */
export class SuspendableClock {
  #offsetMs = -time.now();

  get now(): number {
    return time.now() + this.#offsetMs;
  }

  set now(ms: number) {
    this.#offsetMs = ms - time.now();
  }
}
