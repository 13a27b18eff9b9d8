package dev.holdfast.internal.api;

import dev.holdfast.internal.common.Timers;
import dev.holdfast.internal.session.Op;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;

/**
 * Repeats an acquire or upgrade that only cached grants have blocked, while the server recalls them (HF-32.15). A call
 * has one request at a time, and uses this object only between requests.
 */
final class RecallRetry {
  private static final long MIN_DELAY = 5_000_000L;
  private static final long MAX_DELAY = 80_000_000L;
  private static final long MAX_TOTAL = 2_000_000_000L;

  private long firstAt;
  private volatile long delay; // 0 before the first repetition

  /** Reports whether a finished request must be repeated after a {@link #pause}. */
  boolean shouldRepeat(Op op) {
    if (!op.recalling) {
      return false;
    }
    long now = op.ownerState.session.clock.now();
    if (delay == 0) {
      firstAt = now;
    }
    delay = Math.clamp(2 * delay, MIN_DELAY, MAX_DELAY);
    return now - firstAt < MAX_TOTAL;
  }

  /** Returns a future that completes when the repetition is due, or never if the client is closed first. */
  CompletableFuture<Void> pause(Timers timers) {
    CompletableFuture<Void> due = new CompletableFuture<>();
    timers.schedule(delay, () -> due.complete(null));
    return due;
  }

  /** Returns the wait limit of the next request. A repetition has used up its limit, so it waits for 1 ms at most. */
  Duration waitLimit(Duration requested) {
    return delay == 0 || requested.isZero() ? requested : AcquireCall.MIN_WAIT;
  }
}
