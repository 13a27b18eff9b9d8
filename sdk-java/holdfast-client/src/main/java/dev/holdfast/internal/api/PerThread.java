package dev.holdfast.internal.api;

import java.util.Map;
import java.util.WeakHashMap;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;

/**
 * Per-thread values. Unlike those of a ThreadLocal, they can be collected together with this object, so long-lived
 * pool threads do not retain a closed client. Thread-safe.
 */
final class PerThread<T> {
  private final ReentrantLock lock = new ReentrantLock();
  private final Map<Thread, T> values = new WeakHashMap<>();

  /** Returns the current thread's value, creating it if necessary. */
  T get(Supplier<T> make) {
    lock.lock();
    try {
      return values.computeIfAbsent(Thread.currentThread(), t -> make.get());
    } finally {
      lock.unlock();
    }
  }
}
