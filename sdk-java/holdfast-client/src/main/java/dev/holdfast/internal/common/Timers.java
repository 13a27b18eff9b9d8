package dev.holdfast.internal.common;

/** Runs the client's background tasks one at a time. Tasks must not block. */
public interface Timers {
  /** Queues a task without a delay. It never runs inline. */
  void execute(Runnable task);

  /** Schedules a task after a delay. */
  Cancellable schedule(long nanos, Runnable task);
}
