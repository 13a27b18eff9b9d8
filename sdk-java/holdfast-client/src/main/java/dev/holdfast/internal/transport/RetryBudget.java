package dev.holdfast.internal.transport;

import java.time.Duration;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Limits the retries of all calls of a client together (HF-11.35). Backoff alone does not, because it starts again
 * with each call. Thread-safe.
 */
final class RetryBudget {
  private static final int FAILURE_COST = 10; // in successful attempts
  private static final int MAX_DEBT = 10 * FAILURE_COST;
  private static final Duration EXHAUSTED_DELAY = Duration.ofNanos(Backoff.MAX);

  private final AtomicInteger debt = new AtomicInteger();

  void onSuccess() {
    debt.updateAndGet(d -> Math.max(d - 1, 0));
  }

  /** Charges an attempt that the cluster could not complete in time. The result carries the delay before its retry. */
  Failure charge(Failure failure) {
    boolean exhausted = debt.updateAndGet(d -> Math.min(d + FAILURE_COST, MAX_DEBT)) > MAX_DEBT / 2;
    return exhausted ? failure.withMinRetryAfter(EXHAUSTED_DELAY) : failure;
  }
}
