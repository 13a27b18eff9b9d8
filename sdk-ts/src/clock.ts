/** A clock that runs while the machine sleeps. Deadlines are judged by it (HF-11.2). */

/** Milliseconds since some fixed instant, suspend included. */
export type Clock = () => number;

/** How long a wall clock is measured from one instant: drift must not add up to a sleep. */
const MEASURED_MOST = 60_000;

/** How far a clock leaps that suspects a suspend: past every deadline there can be. */
export const SUSPEND_LEAP = 31 * 24 * 3_600_000;

/**
 * For places without a clock that runs during suspend: it follows the monotonic clock, and if the
 * wall clock has run more than a second ahead of that, the machine may have slept for any length of
 * time: it leaps, and whatever was held counts as lost.
 */
export function leapClock(
  monotonic: Clock = () => performance.now(),
  wall: Clock = () => Date.now(),
): Clock {
  let leapt = 0;
  let lastMono = monotonic();
  let lastWall = wall();
  return () => {
    const mono = monotonic();
    const now = wall();
    const ahead = now - lastWall - (mono - lastMono);
    if (ahead > 1000) leapt += SUSPEND_LEAP;
    // If it was set back or leapt, or some time has passed, measure from here.
    if (ahead > 1000 || ahead < 0 || mono - lastMono > MEASURED_MOST) {
      [lastMono, lastWall] = [mono, now];
    }
    return mono + leapt;
  };
}

/**
 * For systems that tell how long they have been up, sleep included: the monotonic clock, and what it
 * missed. `uptime` may be coarse; a difference within `coarse` milliseconds is no sleep. It reads a file, so it is
 * not asked again within a millisecond by both other clocks: any sleep moves the wall clock, and falling asleep
 * and waking up move the monotonic one.
 */
export function bootClock(
  uptime: Clock,
  monotonic: Clock = () => performance.now(),
  wall: Clock = () => Date.now(),
  coarse = 20,
): Clock {
  const begun = uptime() - monotonic();
  let slept = 0;
  let asked = { mono: -Infinity, wall: NaN };
  return () => {
    const mono = monotonic();
    const now = wall();
    if (now === asked.wall && mono - asked.mono < 1) return mono + slept;
    asked = { mono, wall: now };
    const missed = uptime() - mono - begun;
    if (missed > coarse) slept = Math.max(slept, missed + coarse);
    return mono + slept;
  };
}
