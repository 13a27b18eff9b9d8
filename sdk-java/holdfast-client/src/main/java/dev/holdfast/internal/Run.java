package dev.holdfast.internal;

import dev.holdfast.errors.Reason;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.locks.ReentrantLock;

/** Tracks the acquires and handles of one attempt of {@code client.run}, so that none outlives it. Thread-safe. */
final class Run {
  private final ReentrantLock lock = new ReentrantLock();
  private final Set<Acquire> underWay = new HashSet<>();
  private final Set<HandleImpl> handles = new LinkedHashSet<>(); // unreleased, in acquisition order
  private boolean cancelled; // new acquires are aborted
  private boolean over; // new handles are released

  /** Tracks an acquire, or aborts it if the run was cancelled. */
  void add(Acquire acquire) {
    boolean late;
    lock.lock();
    try {
      late = cancelled;
      underWay.add(acquire);
    } finally {
      lock.unlock();
    }
    acquire.outcome().whenComplete((hold, e) -> forget(acquire));
    if (late) {
      leave(acquire);
    }
  }

  private void forget(Acquire acquire) {
    lock.lock();
    try {
      underWay.remove(acquire);
    } finally {
      lock.unlock();
    }
  }

  private static void leave(Acquire acquire) {
    acquire.leave(Reason.CANCELLED.exception("the run has ended"));
  }

  /** Tracks a handle, or releases it if the run has ended. */
  void add(HandleImpl handle) {
    boolean late;
    lock.lock();
    try {
      late = over;
      handles.add(handle);
      handle.run = this;
    } finally {
      lock.unlock();
    }
    if (late) {
      handle.releaseAsync();
    }
  }

  /** Stops tracking a released handle, so that a long run does not leak memory. */
  void remove(HandleImpl handle) {
    lock.lock();
    try {
      handles.remove(handle);
    } finally {
      lock.unlock();
    }
  }

  /** Aborts pending and future acquires. */
  void cancel() {
    List<Acquire> left;
    lock.lock();
    try {
      cancelled = true;
      left = List.copyOf(underWay);
    } finally {
      lock.unlock();
    }
    left.forEach(Run::leave);
  }

  /** Cancels the run and returns the handles that the caller must release. */
  List<HandleImpl> end() {
    cancel();
    lock.lock();
    try {
      over = true;
      return List.copyOf(handles);
    } finally {
      lock.unlock();
    }
  }
}
