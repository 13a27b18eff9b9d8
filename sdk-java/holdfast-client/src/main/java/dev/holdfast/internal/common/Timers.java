package dev.holdfast.internal.common;

import java.util.random.RandomGenerator;

/** Runs the client's background tasks one at a time. Tasks must not block. */
public interface Timers {
  /** Queues a task without a delay. It never runs inline. */
  void execute(Runnable task);

  /** Schedules a task after a delay. */
  Cancellable schedule(long nanos, Runnable task);

  /** Returns the calling thread's source of randomness, such as the jitter of delays. */
  RandomGenerator random();

  /** Drops the tasks that are not due yet, and all that are submitted later. */
  void close();
}
