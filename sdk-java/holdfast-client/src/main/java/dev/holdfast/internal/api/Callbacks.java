package dev.holdfast.internal.api;

import dev.holdfast.internal.common.Log;
import dev.holdfast.internal.common.Platform;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.atomic.AtomicReference;

/** Runs tasks on the user's executor, or on an unbounded pool of daemon threads. Thread-safe. */
final class Callbacks {
  private static final String THREAD_NAME = "holdfast-callback";

  private final Platform platform;
  private final Executor executor;
  private final ExecutorService pool;

  /** Uses the given executor, or the pool if it is null. */
  Callbacks(Platform platform, Executor supplied) {
    this.platform = platform;
    pool = platform.newPool(THREAD_NAME);
    executor = supplied != null ? supplied : pool;
  }

  /** Wraps a user's executor so that no task runs on the submitting thread, which handles renewals or network I/O. */
  static Executor neverInline(Platform platform, Executor executor) {
    return task -> {
      AtomicReference<Thread> submitter = new AtomicReference<>(Thread.currentThread());
      try {
        executor.execute(() -> {
          if (submitter.get() == Thread.currentThread()) {
            platform.newDaemon(task, THREAD_NAME).start();
          } else {
            task.run();
          }
        });
      } finally {
        submitter.set(null); // the submitter may be a pool thread that legitimately runs the task later
      }
    };
  }

  /** Runs a task that may call user code. */
  void execute(Runnable task) {
    submit(executor, task);
  }

  /** Runs a task of the client itself, which must not queue behind user code. */
  void executeInternal(Runnable task) {
    submit(pool, task);
  }

  /** Returns a stage for user code, whose dependents run on the executor and so cannot delay those of the signal. */
  <T> CompletionStage<T> publish(CompletableFuture<T> signal) {
    return (signal.isDone() ? signal : signal.thenApplyAsync(value -> value, this::execute)).minimalCompletionStage();
  }

  private void submit(Executor target, Runnable task) {
    try {
      target.execute(task);
    } catch (RuntimeException e) {
      if (target != pool) {
        Log.async(System.Logger.Level.WARNING, "executor rejected a callback; running it on a new thread", e);
      }
      platform.newDaemon(task, THREAD_NAME).start(); // the task must still run, and may block
    }
  }

  void close() {
    pool.shutdown();
  }
}
