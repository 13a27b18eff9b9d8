package dev.holdfast.internal.api;

import java.lang.ref.WeakReference;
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
  /** Saves the lock after a thread's first call. {@link #values} keeps the value alive. */
  private final ThreadLocal<WeakReference<T>> shortcut = new ThreadLocal<>();

  /** Returns the current thread's value, creating it if necessary. */
  T get(Supplier<T> make) {
    WeakReference<T> known = shortcut.get();
    T value = known == null ? null : known.get();
    if (value == null) {
      value = lookUp(make);
      shortcut.set(new WeakReference<>(value));
    }
    return value;
  }

  private T lookUp(Supplier<T> make) {
    lock.lock();
    try {
      return values.computeIfAbsent(Thread.currentThread(), t -> make.get());
    } finally {
      lock.unlock();
    }
  }
}
