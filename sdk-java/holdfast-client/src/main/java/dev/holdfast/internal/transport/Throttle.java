package dev.holdfast.internal.transport;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Clock;
import dev.holdfast.internal.common.Timers;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Records that an overloaded cluster has asked the client to start no new work for a while (HF-11.18). Thread-safe.
 */
public final class Throttle {
  private static final Duration MAX_PAUSE = Duration.ofMinutes(1); // before jitter
  /** How long after a pause a slow node is taken to be busy rather than frozen. */
  private static final long BUSY_PERIOD = 30_000_000_000L;
  private static final long NEVER = Long.MIN_VALUE;

  private final Clock clock;
  private final Timers timers;
  private final AtomicLong until = new AtomicLong(NEVER);

  public Throttle(Clock clock, Timers timers) {
    this.clock = clock;
    this.timers = timers;
  }

  /** Makes the pause last at least the given time, plus up to 25% of jitter. */
  public void extend(Duration pause) {
    if (pause.compareTo(Duration.ZERO) > 0) {
      long nanos = (pause.compareTo(MAX_PAUSE) < 0 ? pause : MAX_PAUSE).toNanos();
      until.accumulateAndGet(clock.now() + Backoff.withJitter(timers.random(), nanos), Math::max);
    }
  }

  /** Returns the rest of the pause in nanoseconds, or 0. */
  public long remaining() {
    return Math.max(0, untilEnd());
  }

  /** Reports whether a pause is in effect or has ended in the last 30 s. */
  public boolean isBusy() {
    return untilEnd() > -BUSY_PERIOD;
  }

  private long untilEnd() {
    long end = until.get();
    return end == NEVER ? -BUSY_PERIOD : end - clock.now();
  }

  /** Returns the error of a call that cannot wait for the rest of the pause. */
  public HoldfastException error(String label) {
    return Reason.RATE_LIMITED.exception(new Details()
        .message(label + ": the cluster is overloaded, and has asked this client to pause")
        .hint("this attempt had no effect; retry later").retryAfter(Duration.ofNanos(remaining())));
  }
}
