package dev.holdfast.internal.common;

import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.random.RandomGenerator;

/** Implements {@link Timers} with one daemon thread per client. Tasks submitted after close are dropped. */
final class ThreadTimers implements Timers {
  private static final AtomicInteger COUNT = new AtomicInteger();

  private final ScheduledThreadPoolExecutor thread;

  ThreadTimers() {
    String name = "holdfast-" + COUNT.incrementAndGet();
    thread = new ScheduledThreadPoolExecutor(1, task -> Platform.SYSTEM.newDaemon(task, name));
    thread.setRemoveOnCancelPolicy(true);
    thread.setExecuteExistingDelayedTasksAfterShutdownPolicy(false);
  }

  @Override
  public void execute(Runnable task) {
    try {
      thread.execute(guarded(task));
    } catch (RejectedExecutionException e) {
      Log.async(System.Logger.Level.TRACE, "the client is closed", e);
    }
  }

  @Override
  public Cancellable schedule(long nanos, Runnable task) {
    try {
      Future<?> f = thread.schedule(guarded(task), Math.max(0, nanos), TimeUnit.NANOSECONDS);
      return () -> f.cancel(false);
    } catch (RejectedExecutionException e) {
      return Cancellable.NOOP; // the client is closed
    }
  }

  /** Logs a task's exception, which the scheduled executor would otherwise swallow. */
  private static Runnable guarded(Runnable task) {
    return () -> {
      try {
        task.run();
      } catch (RuntimeException | Error e) {
        Log.async(System.Logger.Level.ERROR, "background task failed", e);
        throw e;
      }
    };
  }

  @Override
  public RandomGenerator random() {
    return ThreadLocalRandom.current();
  }

  @Override
  public void close() {
    thread.shutdown();
  }
}
