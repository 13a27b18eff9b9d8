package dev.holdfast.internal.api;

import dev.holdfast.Election;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Log;
import java.io.InterruptedIOException;
import java.nio.channels.ClosedByInterruptException;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * A thread that runs the program's task in the block of a handle (HF-11.5), and is interrupted when the handle is lost.
 * It does not release the handle. Thread-safe.
 */
final class Worker {
  /** Completes when the task has returned or thrown. It never fails. */
  final CompletableFuture<Void> done = new CompletableFuture<>();
  /** The permit of the group member that waits for the task, or null. */
  final HandleImpl permit;
  private final TrackedHandle tracked;
  private final Thread thread;
  private final AtomicBoolean stopped = new AtomicBoolean();
  private volatile Throwable failure;
  private volatile boolean failedWhileStopping;

  private Worker(TrackedHandle tracked, HandleImpl permit, Election.Task task) {
    this.permit = permit;
    this.tracked = tracked;
    thread = tracked.handle.owner().core.platform.newThread(() -> run(task), "holdfast " + tracked.handle.hold.name);
  }

  static Worker start(TrackedHandle tracked, HandleImpl permit, Election.Task task) {
    Worker worker = new Worker(tracked, permit, task);
    try {
      worker.thread.start();
    } catch (OutOfMemoryError e) { // the process has reached its limit of threads
      worker.failure = e;
      worker.done.complete(null);
    }
    tracked.handle.listeners.loss.thenRun(worker::stop);
    return worker;
  }

  private void run(Election.Task task) {
    HandleImpl handle = tracked.handle;
    ThreadState state = handle.owner().core.threadState();
    ThreadHandles inside = state.handles;
    inside.add(handle);
    state.worker = this;
    handle.blockThread = thread;
    try {
      if (!stopped.get()) {
        handle.check();
        task.run(tracked);
      }
    } catch (Throwable e) {
      failedWhileStopping = stopped.get() || isLost();
      failure = failedWhileStopping && isCancellation(e) ? null : e;
    } finally {
      handle.blockThread = null;
      state.worker = null;
      inside.remove(handle, false); // the handle's listeners refer to this thread, whose state would never be collected
      done.complete(null);
    }
  }

  /** Interrupts the task once. Its cleanup must be able to block. */
  void stop() {
    if (!stopped.getAndSet(true)) {
      thread.interrupt();
    }
  }

  /** Runs an action on the task's own thread, and stops the task only afterwards, unless it is already stopped. */
  void stopAfter(Runnable action) {
    boolean first = !stopped.getAndSet(true);
    try {
      action.run();
    } finally {
      if (first) {
        thread.interrupt();
      }
    }
  }

  boolean isLost() {
    return tracked.handle.loss() != null;
  }

  /** Returns what the task threw, or null if it returned or merely passed on its cancellation. */
  Throwable failure() {
    return failure;
  }

  boolean failedWhileStopping() {
    return failedWhileStopping;
  }

  /** Logs a failure that is not reported to the caller. */
  void logFailure() {
    if (failure != null) {
      Log.async(System.Logger.Level.WARNING, "the task for " + tracked.handle.hold.name + " failed", failure);
    }
  }

  private static boolean isCancellation(Throwable thrown) {
    return Runner.causes(thrown).anyMatch(e -> e instanceof InterruptedException || e instanceof InterruptedIOException
        || e instanceof ClosedByInterruptException || e instanceof CancellationException || e instanceof LostException
        || e instanceof HoldfastException known && known.reason() == Reason.CANCELLED);
  }
}
