package dev.holdfast.internal.common;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.OptionalLong;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;

/** Tests how the clock accounts for system suspend. */
class SystemClockTest {
  /** HF-11.2: without uptime, a wall clock jump may mean a suspend of any length. */
  @Test
  void clockJumpsAfterPossibleSuspend() {
    AtomicLong mono = new AtomicLong(5);
    AtomicLong wall = new AtomicLong(1000);
    SystemClock clock = new SystemClock(mono::get, wall::get, OptionalLong::empty);
    mono.addAndGet(2_000_000_000L);
    wall.addAndGet(2900);
    assertEquals(2_000_000_000L, clock.now());
    wall.addAndGet(-5000); // a backward step becomes the new baseline
    mono.addAndGet(2_000_000_000L);
    assertEquals(4_000_000_000L, clock.now());
    wall.addAndGet(1100);
    assertEquals(4_000_000_000L + SystemClock.LEAP, clock.now());
    assertEquals(4_000_000_000L + SystemClock.LEAP, clock.now());
  }

  /** HF-11.2. */
  @Test
  void clockAddsSuspendTimeFromUptime() {
    AtomicLong mono = new AtomicLong(5);
    AtomicLong wall = new AtomicLong(1000);
    AtomicLong up = new AtomicLong(100_000_000_000L);
    SystemClock clock = new SystemClock(mono::get, wall::get, () -> OptionalLong.of(up.get()));
    wall.addAndGet(60_000); // a wall clock adjustment
    assertEquals(0, clock.now());
    wall.addAndGet(10_000); // a suspend
    up.addAndGet(10_000_000_000L);
    assertEquals(10_000_000_000L, clock.now());
    up.addAndGet(5_000_000_000L); // a suspend that the wall clock missed
    mono.addAndGet(1_100_000_000L);
    up.addAndGet(1_100_000_000L);
    wall.addAndGet(1100);
    assertEquals(16_100_000_000L, clock.now());
  }

  @Test
  void systemClockRuns() {
    Clock clock = new SystemClock();
    long a = clock.now();
    long b = clock.now();
    assertTrue(a >= 0 && b >= a);
  }
}
