package dev.holdfast.internal.transport;

import java.util.concurrent.atomic.AtomicInteger;

/**
 * Adapts attempt timeouts to server latency (HF-11.7), because retries only add load to a slow server. Thread-safe.
 *
 * <p>The timeout doubles, at most twice, when an attempt uses more than a quarter of it, and halves when one uses
 * less than a sixteenth. For example, a response after 1 s raises a 3 s timeout to 6 s, and one within 375 ms
 * restores it.
 */
final class AdaptiveTimeout {
  private static final int MAX_DOUBLINGS = 2;

  private final AtomicInteger level = new AtomicInteger();

  /** An attempt's timeout in nanoseconds, and the number of doublings when it started. */
  record Budget(int level, long timeout) {}

  Budget budget(CallKind kind) {
    int current = level.get();
    return new Budget(current, Math.min(kind.timeout() << current, kind.maxTimeout()));
  }

  /** Reports whether the server has been slow. */
  boolean isRaised() {
    return level.get() > 0;
  }

  /** Doubles the timeout. Concurrent attempts that started at the same level count only once. */
  void onTimeout(Budget budget) {
    level.compareAndSet(budget.level, Math.min(budget.level + 1, MAX_DOUBLINGS));
  }

  /** Adjusts the timeout to the latency of a response. */
  void onResponse(Budget budget, long elapsed) {
    if (budget.timeout == 0) {
      return; // time spent waiting for a lock does not reflect server load
    }
    if (elapsed > budget.timeout / 4) {
      onTimeout(budget);
    } else if (elapsed < budget.timeout / 16) {
      level.compareAndSet(budget.level, Math.max(budget.level - 1, 0));
    }
  }
}
