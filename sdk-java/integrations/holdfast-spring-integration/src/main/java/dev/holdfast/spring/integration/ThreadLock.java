package dev.holdfast.spring.integration;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastLock;
import dev.holdfast.LockView;
import dev.holdfast.errors.LostException;
import java.time.Duration;
import java.util.ConcurrentModificationException;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;

/** Implements {@link RegistryLock} with a {@link LockView}. */
final class ThreadLock implements RegistryLock {
  private final HoldfastLock lock;

  ThreadLock(HoldfastLock lock) {
    this.lock = lock;
  }

  @Override
  public Optional<Handle> handle() {
    return lock.asLock().handle();
  }

  /** Throws if the calling thread has lost the lock: it expects re-entry, and a new grant would hide the loss. */
  private LockView checkedView(AcquireOptions options) {
    handle().ifPresent(Handle::check);
    return lock.with(options).asLock();
  }

  @Override
  public void lock() {
    checkedView(lock.options()).lock();
  }

  @Override
  public void lock(Duration ttl) {
    checkedView(lock.options().lease(ttl)).lock();
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    checkedView(lock.options()).lockInterruptibly();
  }

  @Override
  public boolean tryLock() {
    return checkedView(lock.options()).tryLock();
  }

  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    return checkedView(lock.options()).tryLock(time, unit);
  }

  @Override
  public boolean tryLock(Duration waitTime, Duration ttl) throws InterruptedException {
    return checkedView(lock.options().lease(ttl)).tryLock(TimeUnit.NANOSECONDS.convert(waitTime), TimeUnit.NANOSECONDS);
  }

  @Override
  public void unlock() {
    try {
      lock.asLock().unlock();
    } catch (LostException e) {
      throw new ConcurrentModificationException(e.getMessage(), e);
    }
  }

  @Override
  public Condition newCondition() {
    return lock.asLock().newCondition();
  }
}
