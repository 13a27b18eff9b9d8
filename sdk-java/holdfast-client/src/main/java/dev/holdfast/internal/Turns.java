package dev.holdfast.internal;

import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A FIFO concurrency limiter (HF-11.12). Without it, thousands of simultaneous attempts would all time out
 * together. Thread-safe.
 */
final class Turns {
  static final int AT_ONCE = 100;

  private final Timers timers;
  private final ReentrantLock lock = new ReentrantLock();
  private final Set<Runnable> underWay = new HashSet<>();
  private final Set<Runnable> waiting = new LinkedHashSet<>();

  Turns(Timers timers) {
    this.timers = timers;
  }

  /** Runs an attempt once a permit is free. The attempt holds the permit until {@link #leave}. */
  void take(Runnable attempt) {
    lock.lock();
    try {
      if (underWay.size() == AT_ONCE) {
        waiting.add(attempt);
        return;
      }
      underWay.add(attempt);
    } finally {
      lock.unlock();
    }
    attempt.run();
  }

  /** Releases an attempt's permit or removes it from the queue. This method is idempotent. */
  void leave(Runnable attempt) {
    Runnable next;
    lock.lock();
    try {
      waiting.remove(attempt);
      if (!underWay.remove(attempt) || waiting.isEmpty()) {
        return;
      }
      next = waiting.iterator().next();
      waiting.remove(next);
      underWay.add(next);
    } finally {
      lock.unlock();
    }
    timers.soon(next); // not inline: a series of attempts that fail immediately would overflow the stack
  }
}
