/** Monotonic clocks that account for system suspend, used to check lease deadlines (HF-11.2). */
import { real } from "./timers.js";

/** Returns milliseconds since an arbitrary origin, including time spent suspended. */
export type Clock = () => number;

/** The baseline is reset this often so that accumulated drift is not mistaken for a suspend. */
const MAX_BASELINE_AGE_MS = 60_000;

/** Added to the clock after a suspected suspend. It exceeds every possible lease duration. */
export const SUSPEND_JUMP_MS = 31 * 24 * 3_600_000;

/**
 * Returns a clock for platforms that cannot measure suspended time.
 *
 * It follows the monotonic clock. If the wall clock gains more than 1 s on it, the machine may have
 * been suspended for an unknown time, so the clock jumps forward and every held lock expires.
 */
export function suspendDetectingClock(
  monotonic: Clock = real.monotonicNow,
  wall: Clock = real.wallNow,
): Clock {
  let offset = 0;
  let lastMono = monotonic();
  let lastWall = wall();
  return () => {
    const mono = monotonic();
    const now = wall();
    const ahead = now - lastWall - (mono - lastMono);
    if (ahead > 1000) offset += SUSPEND_JUMP_MS;
    // Reset the baseline after a jump in either direction, and periodically.
    if (ahead > 1000 || ahead < 0 || mono - lastMono > MAX_BASELINE_AGE_MS) {
      [lastMono, lastWall] = [mono, now];
    }
    return mono + offset;
  };
}

/**
 * Returns the monotonic clock plus the time spent suspended, which it derives from the system
 * uptime. Uptime is coarse, so differences of up to `toleranceMs` are ignored.
 *
 * Reading the uptime costs a file read, so it is skipped until the wall clock or the monotonic
 * clock has moved by 1 ms. A suspend always moves at least one of them.
 */
export function bootClock(
  uptime: Clock,
  monotonic: Clock = real.monotonicNow,
  wall: Clock = real.wallNow,
  toleranceMs = 20,
): Clock {
  const bootOffset = uptime() - monotonic();
  let suspendedMs = 0;
  let lastRead = { mono: -Infinity, wall: NaN };
  return () => {
    const mono = monotonic();
    const now = wall();
    if (now === lastRead.wall && mono - lastRead.mono < 1) return mono + suspendedMs;
    lastRead = { mono, wall: now };
    const missed = uptime() - mono - bootOffset;
    if (missed > toleranceMs) suspendedMs = Math.max(suspendedMs, missed + toleranceMs);
    return mono + suspendedMs;
  };
}
