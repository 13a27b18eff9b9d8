package dev.holdfast.internal.api;

import dev.holdfast.internal.common.Platform;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Predicate;

/** The handles of a client that are neither released nor known to be lost, for which shutdown waits. Thread-safe. */
final class OpenHandles {
  private final Platform platform;
  private final ReentrantLock lock = new ReentrantLock(); // no other lock is taken under it
  private final Condition removed = lock.newCondition();
  private final Map<Long, HandleImpl> handles = new LinkedHashMap<>(); // by sequence, which hashes faster
  private final List<Caller> closers = new ArrayList<>(0); // the callers of close, until the set is sealed
  private boolean sealed;

  OpenHandles(Platform platform) {
    this.platform = platform;
  }

  /** Adds a new handle. Returns false if it is too late, in which case the application must not receive it. */
  boolean add(HandleImpl handle) {
    lock.lock();
    try {
      if (sealed) {
        return false;
      }
      handles.put(handle.sequence, handle);
    } finally {
      lock.unlock();
    }
    if (handle.hasSignalledLoss()) { // a later loss removes the handle itself
      remove(handle);
    }
    return true;
  }

  void remove(HandleImpl handle) {
    lock.lock();
    try {
      handles.remove(handle.sequence);
      removed.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /** Makes {@link #awaitNone} test its condition again. */
  void recheck() {
    lock.lock();
    try {
      removed.signalAll();
    } finally {
      lock.unlock();
    }
  }

  boolean isEmpty() {
    lock.lock();
    try {
      return handles.isEmpty();
    } finally {
      lock.unlock();
    }
  }

  List<HandleImpl> list() {
    lock.lock();
    try {
      return List.copyOf(handles.values());
    } finally {
      lock.unlock();
    }
  }

  /** Waits up to {@code nanos} until no handle matches. An interrupt ends the wait, and its status is preserved. */
  void awaitNone(Predicate<HandleImpl> inUse, long nanos) {
    lock.lock();
    try {
      long startedAt = platform.nanoTime();
      long remaining = nanos;
      while (remaining > 0 && handles.values().stream().anyMatch(inUse)) {
        platform.await(remaining, removed::await);
        remaining = nanos - (platform.nanoTime() - startedAt);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      lock.unlock();
    }
  }

  /** Records a caller of close, which releases nothing until the first close has finished. */
  void addCloser(Caller caller) {
    lock.lock();
    try {
      if (!sealed) {
        closers.add(caller);
        removed.signalAll();
      }
    } finally {
      lock.unlock();
    }
  }

  /** Waits as {@link #awaitNone} does, for the handles that are neither abandoned nor around a call to close. */
  void awaitReleasable(long nanos) {
    awaitNone(handle -> !handle.isAbandoned() && closers.stream().noneMatch(closer -> closer.isInside(handle)), nanos);
  }

  /** Refuses further handles, and returns those that are still held. */
  List<HandleImpl> seal() {
    lock.lock();
    try {
      sealed = true;
      closers.clear();
    } finally {
      lock.unlock();
    }
    return list().stream().filter(HandleImpl::isHeld).toList();
  }
}
