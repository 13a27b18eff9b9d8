package dev.holdfast.internal;

import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Lets attempts begin in the order in which they come, so many at a time: thousands that begin together would run out
 * of time together (HF-11.12).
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

  /** Begins an attempt when it is its turn, which lasts until it leaves. */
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

  /** Gives up the turn of an attempt or its place in the queue, if it has either. */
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
    timers.soon(next); // not from here: attempts that fail at once would all be on one stack
  }
}
