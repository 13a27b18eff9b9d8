package dev.holdfast.internal;

import java.util.Map;
import java.util.WeakHashMap;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;

/**
 * Something of each thread, for as long as the thread lives. Unlike a ThreadLocal it keeps nothing alive when it is
 * dropped itself, however long the threads live.
 */
final class PerThread<T> {
  private final ReentrantLock lock = new ReentrantLock();
  private final Map<Thread, T> values = new WeakHashMap<>();

  /** That of the present thread, made if there is none. */
  T get(Supplier<T> make) {
    lock.lock();
    try {
      return values.computeIfAbsent(Thread.currentThread(), t -> make.get());
    } finally {
      lock.unlock();
    }
  }
}
