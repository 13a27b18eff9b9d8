package dev.holdfast.internal.session;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A reentrant lock that can defer tasks until it is released. The sessions of a client share one, because a hold can
 * inherit its token from the hold of a {@link BorrowedSession}. It also guards the client's cache.
 */
public final class SessionLock {
  private final ReentrantLock lock = new ReentrantLock();
  private List<Runnable> deferred = new ArrayList<>();

  public void lock() {
    lock.lock();
  }

  public void unlock() {
    if (deferred.isEmpty() || lock.getHoldCount() > 1) {
      lock.unlock();
      return;
    }
    List<Runnable> work = deferred;
    deferred = new ArrayList<>();
    lock.unlock();
    work.forEach(Runnable::run);
  }

  public void afterUnlock(Runnable work) {
    deferred.add(work);
  }
}
