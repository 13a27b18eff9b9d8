package dev.holdfast.internal.transport;

import dev.failsafe.CircuitBreaker;
import dev.holdfast.internal.common.Clock;
import java.time.Duration;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BiConsumer;

/**
 * A circuit breaker for one endpoint (HF-11.8): five consecutive failures open it, and after two seconds it allows
 * one probe at a time. Failsafe keeps the state and the count. This class adds the client's clock and excluded
 * attempts, and ignores attempts that began before the last state change. It is thread-safe.
 */
final class Breaker {
  static final int FAILURE_THRESHOLD = 5;
  static final Duration OPEN_DURATION = Duration.ofSeconds(2);

  private final CircuitBreaker<Object> circuit =
      CircuitBreaker.builder().withFailureThreshold(FAILURE_THRESHOLD).withSuccessThreshold(1).build();
  private final ReentrantLock lock = new ReentrantLock();
  private final Clock clock;
  private final BiConsumer<String, String> listener;
  private long generation;
  private long changedAt;
  private boolean probing;

  /** Permission for one attempt. Its result must be reported exactly once. */
  final class Permit {
    private final long startGeneration = generation;

    void report(Verdict verdict) {
      lock.lock();
      try {
        if (startGeneration != generation) {
          return;
        }
        probing = false;
        if (verdict != Verdict.EXCLUDED) {
          update(verdict == Verdict.SUCCESS ? circuit::recordSuccess : circuit::recordFailure);
        }
      } finally {
        lock.unlock();
      }
    }
  }

  /** The listener receives the old and the new state. It must not block. */
  Breaker(Clock clock, BiConsumer<String, String> listener) {
    this.clock = clock;
    this.listener = listener;
  }

  /** Returns a permit, or null if the breaker is open or a probe is already in flight. */
  Permit allow() {
    lock.lock();
    try {
      if (circuit.isOpen() && clock.now() - changedAt > OPEN_DURATION.toNanos()) {
        update(circuit::halfOpen);
      }
      if (circuit.isOpen() || probing) {
        return null;
      }
      probing = circuit.isHalfOpen();
      return new Permit();
    } finally {
      lock.unlock();
    }
  }

  private void update(Runnable step) {
    String before = state();
    step.run();
    if (!before.equals(state())) {
      generation++;
      changedAt = clock.now();
      listener.accept(before, state());
    }
  }

  /** {@code closed}, {@code open} or {@code half-open}. */
  String state() {
    return switch (circuit.getState()) {
      case CLOSED -> "closed";
      case HALF_OPEN -> "half-open";
      case OPEN -> "open";
    };
  }
}
