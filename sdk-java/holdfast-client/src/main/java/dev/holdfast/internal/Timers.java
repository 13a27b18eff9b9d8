package dev.holdfast.internal;

/** Runs the client's background tasks one at a time. Tasks must not block. */
public interface Timers {
  /** Queues a task without a delay. It never runs inline. */
  void soon(Runnable task);

  /** Schedules a task after a delay. */
  Cancellable after(long nanos, Runnable task);
}
