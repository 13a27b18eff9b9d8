package dev.holdfast.spring.integration;

import dev.holdfast.Handle;
import dev.holdfast.LockView;
import java.time.Duration;
import java.util.ConcurrentModificationException;
import java.util.Optional;
import java.util.concurrent.locks.Lock;

/**
 * A fair, reentrant lock from a {@link HoldfastLockRegistry}, which belongs to the thread that takes it. Thread-safe.
 *
 * <p>It behaves like a {@link LockView}, except that {@link #unlock} reports a loss with a
 * {@link ConcurrentModificationException}. On Spring Integration 7 and later, it is also a {@code DistributedLock}.
 */
public interface RegistryLock extends Lock {
  /** {@return the calling thread's handle, which has the fencing token, or empty if it has not taken the lock} */
  Optional<Handle> handle();

  /**
   * Like {@link #lock()}, but the lock expires unless it is renewed (HF-2.5).
   *
   * @param ttl 100 ms to 30 d
   */
  void lock(Duration ttl);

  /**
   * Like {@link #lock(Duration)}, with a wait limit.
   *
   * @param waitTime how long to wait for the lock
   * @param ttl 100 ms to 30 d
   * @return whether the lock was acquired
   * @throws InterruptedException if the thread is interrupted
   */
  boolean tryLock(Duration waitTime, Duration ttl) throws InterruptedException;
}
