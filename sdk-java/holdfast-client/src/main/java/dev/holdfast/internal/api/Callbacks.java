package dev.holdfast.internal.api;

import dev.holdfast.internal.common.Log;
import dev.holdfast.internal.common.ThreadTimers;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;

/** Runs the tasks that may call user code, on the user's executor or on a pool of daemon threads. Thread-safe. */
final class Callbacks {
  private final Executor executor;
  private final ExecutorService defaultExecutor; // null if the user supplied an executor

  /** Uses the given executor, or a new pool if it is null. */
  Callbacks(Executor supplied) {
    defaultExecutor = supplied != null ? null : new ThreadPoolExecutor(0, Integer.MAX_VALUE, 5, TimeUnit.SECONDS,
        new SynchronousQueue<>(), Callbacks::newThread);
    executor = supplied != null ? supplied : defaultExecutor;
  }

  private static Thread newThread(Runnable task) {
    return ThreadTimers.daemon(task, "holdfast-callback");
  }

  /** Wraps a user's executor so that no task runs on the submitting thread, which handles renewals or network I/O. */
  static Executor neverInline(Executor executor) {
    return task -> {
      AtomicReference<Thread> submitter = new AtomicReference<>(Thread.currentThread());
      try {
        executor.execute(() -> {
          if (submitter.get() == Thread.currentThread()) {
            newThread(task).start();
          } else {
            task.run();
          }
        });
      } finally {
        submitter.set(null); // the submitter may be a pool thread that legitimately runs the task later
      }
    };
  }

  void execute(Runnable task) {
    try {
      executor.execute(task);
    } catch (RuntimeException e) {
      if (defaultExecutor == null) {
        Log.async(System.Logger.Level.WARNING, "executor rejected a callback; running it on a new thread", e);
      }
      newThread(task).start(); // the task must still run, and may block
    }
  }

  void close() {
    if (defaultExecutor != null) {
      defaultExecutor.shutdown();
    }
  }
}
