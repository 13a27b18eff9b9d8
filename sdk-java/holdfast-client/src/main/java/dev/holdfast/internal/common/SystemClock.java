package dev.holdfast.internal.common;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.OptionalLong;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.LongSupplier;
import java.util.function.Supplier;

/**
 * {@link System#nanoTime} plus the time spent in system suspend, which Java does not expose (HF-11.2). Thread-safe.
 *
 * <p>On Linux, suspend time comes from /proc/uptime, which is read once a second and whenever the wall clock gains
 * more than a second on the monotonic clock. Elsewhere such a gain could mean a suspend of any length, so this
 * clock jumps past every possible deadline and all locks are lost.
 */
final class SystemClock implements Clock {
  /** 31 days, which exceeds the longest TTL, lease and maximum hold time. */
  static final long LEAP = 31L * 24 * 3600 * 1_000_000_000;

  private static final long SECOND = 1_000_000_000;
  private static final Path UPTIME = Path.of("/proc/uptime");

  private final LongSupplier monotonic;
  private final LongSupplier wallMillis;
  private final Supplier<OptionalLong> uptime;
  private final ReentrantLock lock = new ReentrantLock();
  private final long monotonicAtStart;
  private final OptionalLong uptimeAtStart;
  private volatile Sample lastSample;

  /** A reading of both clocks, and the total suspend time up to that point. */
  private record Sample(long monotonic, long wallMillis, long suspended) {}

  SystemClock() {
    this(System::nanoTime, System::currentTimeMillis, SystemClock::readUptime);
  }

  SystemClock(LongSupplier monotonic, LongSupplier wallMillis, Supplier<OptionalLong> uptime) {
    this.monotonic = monotonic;
    this.wallMillis = wallMillis;
    this.uptime = uptime;
    monotonicAtStart = monotonic.getAsLong();
    uptimeAtStart = uptime.get();
    lastSample = new Sample(monotonicAtStart, wallMillis.getAsLong(), 0);
  }

  @Override
  public long now() {
    long mono = monotonic.getAsLong();
    Sample last = lastSample;
    long passed = mono - last.monotonic;
    long ahead = (wallMillis.getAsLong() - last.wallMillis) * 1_000_000 - passed;
    if (passed > SECOND || ahead > SECOND) {
      last = sample();
    }
    return mono - monotonicAtStart + last.suspended;
  }

  private Sample sample() {
    lock.lock();
    try {
      long mono = monotonic.getAsLong();
      long wall = wallMillis.getAsLong();
      Sample last = lastSample;
      long ahead = (wall - last.wallMillis) * 1_000_000 - (mono - last.monotonic);
      lastSample = new Sample(mono, wall, totalSuspended(mono, ahead, last.suspended));
      return lastSample;
    } finally {
      lock.unlock();
    }
  }

  private long totalSuspended(long mono, long ahead, long before) {
    OptionalLong up = uptimeAtStart.isPresent() ? uptime.get() : OptionalLong.empty();
    if (up.isPresent()) {
      long suspended = up.getAsLong() - uptimeAtStart.getAsLong() - (mono - monotonicAtStart);
      // Smaller differences are measurement noise.
      return suspended > SECOND / 10 ? Math.max(before, suspended) : before;
    }
    return ahead > SECOND ? before + LEAP : before;
  }

  /** Returns the system uptime in nanoseconds, including suspend, or empty if it is unavailable. */
  static OptionalLong readUptime() {
    try {
      String text = Files.readString(UPTIME);
      double seconds = Double.parseDouble(text.substring(0, text.indexOf(' ')));
      return OptionalLong.of((long) (seconds * SECOND));
    } catch (IOException | RuntimeException e) {
      return OptionalLong.empty();
    }
  }
}
