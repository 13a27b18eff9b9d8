package dev.holdfast.internal.session;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A reentrant lock that can defer tasks until it is released. The sessions of a client share one, because a hold can
 * inherit its token from the hold of a {@link BorrowedSession}.
 */
public final class SessionLock {
  private final ReentrantLock lock = new ReentrantLock();
  private List<Runnable> deferred = new ArrayList<>();

  void lock() {
    lock.lock();
  }

  void unlock() {
    List<Runnable> work = List.of();
    if (lock.getHoldCount() == 1 && !deferred.isEmpty()) {
      work = deferred;
      deferred = new ArrayList<>();
    }
    lock.unlock();
    work.forEach(Runnable::run);
  }

  void afterUnlock(Runnable work) {
    deferred.add(work);
  }
}
