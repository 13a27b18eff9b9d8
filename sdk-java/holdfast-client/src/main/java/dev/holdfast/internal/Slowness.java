package dev.holdfast.internal;

import java.util.concurrent.atomic.AtomicInteger;

/**
 * Adapts attempt timeouts to server latency (HF-11.7), because retries only add load to a slow server. Thread-safe.
 *
 * <p>The timeout doubles, at most twice, when an attempt uses more than a quarter of it, and halves when one uses
 * less than a sixteenth. For example, a response after 1 s raises a 3 s timeout to 6 s, and one within 375 ms
 * restores it.
 */
final class Slowness {
  private static final int MOST = 2;

  private final AtomicInteger level = new AtomicInteger();

  /** An attempt's timeout in nanoseconds, and the number of doublings when it started. */
  record Time(int level, long timeout) {}

  Time attempt(CallKind kind) {
    int now = level.get();
    return new Time(now, Math.min(kind.timeout() << now, kind.longest()));
  }

  /** Doubles the timeout. Concurrent attempts that started at the same level count only once. */
  void late(Time given) {
    level.compareAndSet(given.level, Math.min(given.level + 1, MOST));
  }

  /** Adjusts the timeout to the latency of a response. */
  void answered(Time given, long took) {
    if (given.timeout == 0) {
      return; // time spent waiting for a lock does not reflect server load
    }
    if (took > given.timeout / 4) {
      late(given);
    } else if (took < given.timeout / 16) {
      level.compareAndSet(given.level, Math.max(given.level - 1, 0));
    }
  }
}
