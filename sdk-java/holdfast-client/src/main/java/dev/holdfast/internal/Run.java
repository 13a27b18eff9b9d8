package dev.holdfast.internal;

import dev.holdfast.errors.Reason;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.locks.ReentrantLock;

/** One attempt of a run: what was asked for and acquired within it. None of that outlasts it. */
final class Run {
  private final ReentrantLock lock = new ReentrantLock();
  private final Set<Acquire> underWay = new HashSet<>();
  private final Set<HandleImpl> handles = new LinkedHashSet<>(); // that are not released
  private boolean cancelled; // nothing more is acquired
  private boolean over; // and nothing more is held

  /** Notes an acquire that began within the run. */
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

  /** Notes what was acquired; what comes after the end is released. */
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

  /** Forgets a handle that was released: a run may last as long as its program. */
  void remove(HandleImpl handle) {
    lock.lock();
    try {
      handles.remove(handle);
    } finally {
      lock.unlock();
    }
  }

  /** Ends what is under way, and what begins from now on. */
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

  /** Cancels, and says what is to be released. */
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
