package dev.holdfast.internal.transport;

import java.util.random.RandomGenerator;

/** Exponential backoff with full jitter (HF-11.7). All durations are in nanoseconds. */
public final class Backoff {
  public static final long INITIAL = 50_000_000;
  static final long MAX = 2_000_000_000;

  private Backoff() {}

  /** Returns a random delay below a ceiling that is 50 ms after one failure and doubles up to 2 s. */
  public static long after(RandomGenerator random, int failures) {
    return (long) (random.nextDouble() * ceiling(failures));
  }

  public static long ceiling(int failures) {
    return failures < 7 ? Math.min(MAX, INITIAL << Math.max(0, failures - 1)) : MAX;
  }

  /** Returns such a delay, but at least the server's retry-after hint plus up to 25%. The failure may be null. */
  public static long after(RandomGenerator random, int failures, Failure failure) {
    long wait = after(random, failures);
    long hint = failure == null ? 0 : failure.error().retryAfter().toNanos();
    return Math.max(wait, withJitter(random, hint));
  }

  /** Adds up to 25% to a delay. */
  static long withJitter(RandomGenerator random, long delay) {
    return delay + (long) (random.nextDouble() * delay / 4);
  }
}
