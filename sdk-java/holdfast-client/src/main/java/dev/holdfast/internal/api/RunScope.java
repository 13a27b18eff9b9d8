package dev.holdfast.internal.api;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.PendingCall;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.locks.ReentrantLock;

/** Tracks the acquires and handles of one attempt of {@code client.run}. Thread-safe. */
final class RunScope {
  private final ReentrantLock lock = new ReentrantLock();
  private final Set<PendingCall<?>> pending = new HashSet<>();
  private final Set<HandleImpl> handles = new LinkedHashSet<>(); // unreleased, in acquisition order
  private boolean cancelled; // new acquires are aborted
  private boolean ended; // new handles are refused

  /** Tracks an acquire, or aborts it if the run was cancelled. */
  void add(PendingCall<?> acquire) {
    boolean late;
    lock.lock();
    try {
      late = cancelled;
      pending.add(acquire);
    } finally {
      lock.unlock();
    }
    acquire.outcome().whenComplete((hold, e) -> untrack(acquire));
    if (late) {
      abort(acquire);
    }
  }

  private void untrack(PendingCall<?> acquire) {
    lock.lock();
    try {
      pending.remove(acquire);
    } finally {
      lock.unlock();
    }
  }

  private static void abort(PendingCall<?> acquire) {
    acquire.abort(endedError());
  }

  static HoldfastException endedError() {
    return Reason.CANCELLED.exception("the run has ended");
  }

  /** Tracks a handle. Returns false if the run has ended, in which case the application must not receive it. */
  boolean add(HandleImpl handle) {
    lock.lock();
    try {
      handles.add(handle);
      handle.run = this;
      return !ended;
    } finally {
      lock.unlock();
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
    List<PendingCall<?>> toAbort;
    lock.lock();
    try {
      cancelled = true;
      toAbort = List.copyOf(pending);
    } finally {
      lock.unlock();
    }
    toAbort.forEach(RunScope::abort);
  }

  /** Cancels the run and returns its unreleased handles. */
  List<HandleImpl> end() {
    cancel();
    lock.lock();
    try {
      ended = true;
      return List.copyOf(handles);
    } finally {
      lock.unlock();
    }
  }
}
