package dev.holdfast.internal;

import java.util.concurrent.ThreadLocalRandom;

/** Exponential backoff with full jitter (HF-11.7). All durations are in nanoseconds. */
final class Backoff {
  static final long FIRST = 50_000_000;
  static final long MOST = 2_000_000_000;

  private Backoff() {}

  /** Returns a random delay below a ceiling that is 50 ms after one failure and doubles up to 2 s. */
  static long after(int failures) {
    return (long) (ThreadLocalRandom.current().nextDouble() * ceiling(failures));
  }

  static long ceiling(int failures) {
    return failures < 7 ? Math.min(MOST, FIRST << Math.max(0, failures - 1)) : MOST;
  }

  /** Like {@link #after(int)}, but never shorter than the server's retry-after hint. The failure may be null. */
  static long after(int failures, Failure failure) {
    long wait = after(failures);
    return failure == null ? wait : Math.max(wait, failure.error().retryAfter().toNanos());
  }
}
