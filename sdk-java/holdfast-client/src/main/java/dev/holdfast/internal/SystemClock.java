package dev.holdfast.internal;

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
  private volatile Seen seen;

  /** A reading of both clocks, and the total suspend time up to that point. */
  private record Seen(long monotonic, long wallMillis, long slept) {}

  SystemClock() {
    this(System::nanoTime, System::currentTimeMillis, SystemClock::readUptime);
  }

  SystemClock(LongSupplier monotonic, LongSupplier wallMillis, Supplier<OptionalLong> uptime) {
    this.monotonic = monotonic;
    this.wallMillis = wallMillis;
    this.uptime = uptime;
    monotonicAtStart = monotonic.getAsLong();
    uptimeAtStart = uptime.get();
    seen = new Seen(monotonicAtStart, wallMillis.getAsLong(), 0);
  }

  @Override
  public long now() {
    long mono = monotonic.getAsLong();
    Seen last = seen;
    long passed = mono - last.monotonic;
    long ahead = (wallMillis.getAsLong() - last.wallMillis) * 1_000_000 - passed;
    if (passed > SECOND || ahead > SECOND) {
      last = look();
    }
    return mono - monotonicAtStart + last.slept;
  }

  private Seen look() {
    lock.lock();
    try {
      long mono = monotonic.getAsLong();
      long wall = wallMillis.getAsLong();
      Seen last = seen;
      long ahead = (wall - last.wallMillis) * 1_000_000 - (mono - last.monotonic);
      seen = new Seen(mono, wall, slept(mono, ahead, last.slept));
      return seen;
    } finally {
      lock.unlock();
    }
  }

  private long slept(long mono, long ahead, long before) {
    OptionalLong up = uptimeAtStart.isPresent() ? uptime.get() : OptionalLong.empty();
    if (up.isPresent()) {
      long slept = up.getAsLong() - uptimeAtStart.getAsLong() - (mono - monotonicAtStart);
      return slept > SECOND / 10 ? Math.max(before, slept) : before; // smaller differences are measurement noise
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
