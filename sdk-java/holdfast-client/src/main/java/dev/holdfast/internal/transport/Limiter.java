package dev.holdfast.internal.transport;

import dev.holdfast.internal.common.Timers;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A FIFO concurrency limiter (HF-11.12). Without it, thousands of simultaneous attempts would all time out
 * together. Thread-safe.
 */
public final class Limiter {
  static final int MAX_CONCURRENT = 100;

  private final Timers timers;
  private final ReentrantLock lock = new ReentrantLock();
  private final Set<Runnable> running = new HashSet<>();
  private final Set<Runnable> waiting = new LinkedHashSet<>();

  public Limiter(Timers timers) {
    this.timers = timers;
  }

  /** Runs an attempt once a permit is free. The attempt holds the permit until {@link #release}. */
  void acquire(Runnable attempt) {
    lock.lock();
    try {
      if (running.size() == MAX_CONCURRENT) {
        waiting.add(attempt);
        return;
      }
      running.add(attempt);
    } finally {
      lock.unlock();
    }
    attempt.run();
  }

  /** Releases an attempt's permit or removes it from the queue. This method is idempotent. */
  void release(Runnable attempt) {
    Runnable next;
    lock.lock();
    try {
      waiting.remove(attempt);
      if (!running.remove(attempt) || waiting.isEmpty()) {
        return;
      }
      next = waiting.iterator().next();
      waiting.remove(next);
      running.add(next);
    } finally {
      lock.unlock();
    }
    timers.execute(next); // not inline: a series of attempts that fail immediately would overflow the stack
  }
}
