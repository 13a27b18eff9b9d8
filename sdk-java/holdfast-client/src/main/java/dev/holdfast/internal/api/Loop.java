package dev.holdfast.internal.api;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.InvalidArgumentException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.WaitLimitException;
import dev.holdfast.internal.common.Log;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.common.Platform;
import dev.holdfast.internal.transport.Backoff;
import dev.holdfast.internal.transport.Failure;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Runs the loop of a candidate or a group member until it is stopped. The loop has a thread of its own, so an interrupt
 * always means that it must stop, and reaches it in any blocking call. Thread-safe.
 */
final class Loop implements PendingCall<Void> {
  /** The code of a loop. When it is interrupted, it cleans up and throws {@link InterruptedException}. */
  interface Body {
    void run() throws Exception;
  }

  private final Platform platform;
  private final String label;
  private final Thread thread;
  private final CompletableFuture<Void> outcome = new CompletableFuture<>();
  private final CountDownLatch ended = new CountDownLatch(1); // a wait for the future could run ForkJoinPool tasks
  /** Null until the loop is stopped, and then the error to report, if any. */
  private final AtomicReference<Optional<HoldfastException>> stopped = new AtomicReference<>();
  private volatile Throwable failure; // the future would unwrap or replace some types of exception

  private Loop(Platform platform, String label, Body body) {
    this.platform = platform;
    this.label = label;
    thread = platform.newThread(() -> run(body), "holdfast " + label);
  }

  /** Starts a loop, which is stopped when the client starts to close. */
  static Loop start(ClientCore core, String label, Body body) {
    Loop loop = new Loop(core.platform, label, body);
    loop.thread.start();
    return core.track(loop);
  }

  private void run(Body body) {
    try {
      body.run();
    } catch (InterruptedException e) {
      Optional<HoldfastException> reason = stopped.get();
      failure = reason == null ? e : reason.orElse(null);
    } catch (Throwable e) {
      failure = e;
    }
    if (failure == null) {
      outcome.complete(null);
    } else {
      outcome.completeExceptionally(failure);
    }
    ended.countDown();
  }

  /** Stops the loop. It then fails with the error, or ends normally if that is null. */
  @Override
  public void abort(HoldfastException error) {
    if (stopped.compareAndSet(null, Optional.ofNullable(error))) {
      thread.interrupt();
    }
  }

  /** Waits for the loop to end. An interrupt stops it, and the wait goes on. Preserves the interrupt status. */
  void join() throws Exception {
    try {
      ended.await();
    } catch (InterruptedException e) {
      abort(Reason.CANCELLED.exception(label + ": the thread was interrupted"));
      Await.forever(outcome.exceptionally(failed -> null));
      Thread.currentThread().interrupt();
    }
    rethrow(failure);
  }

  /** Waits up to {@code nanos} for the loop to end, and reports whether it has. */
  boolean awaitEnd(long nanos) throws InterruptedException {
    return platform.await(nanos, ended::await);
  }

  @Override
  public CompletableFuture<Void> outcome() {
    return outcome;
  }

  @Override
  public boolean continuesWhileClosing() {
    return false;
  }

  /** Throws the failure of a task unchanged, unless it is null. */
  static void rethrow(Throwable failure) throws Exception {
    if (failure instanceof Error error) {
      throw error;
    }
    if (failure != null) {
      throw failure instanceof Exception e ? e : new ExecutionException(failure);
    }
  }

  /** Ends the loop if it was stopped or if a call that failed in this way must not be repeated. Otherwise it logs. */
  static void tolerate(String label, HoldfastException e) throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    if (isPermanent(e)) {
      throw e;
    }
    Log.async(System.Logger.Level.WARNING, label + ": a request failed, and will be repeated", e);
  }

  private static boolean isPermanent(HoldfastException e) {
    return e instanceof InvalidArgumentException || e instanceof WaitLimitException || switch (e.reason()) {
      case PERMITS_MISMATCH, LOCK_ORDER_VIOLATED, DECLARATION_VIOLATED, UNAUTHENTICATED, PERMISSION_DENIED, CLOSED,
          RELEASED, SUSPENDED -> true;
      default -> false;
    };
  }

  /** Backs off after a loss, and warns unless the loop has been stopped, which may have caused that loss. */
  static void restart(ClientCore core, String warning) throws InterruptedException {
    core.platform.sleep(Backoff.after(core.timers.random(), 1));
    Log.async(System.Logger.Level.WARNING, warning, null);
  }

  /** Repeats an acquire, with backoff, until it succeeds or fails permanently. */
  static TrackedHandle acquire(ClientCore core, LockImpl lock, String label) throws InterruptedException {
    for (int failures = 1;; failures++) {
      try {
        return Acquisition.blocking(lock, lock.options()).asCampaign().await(true);
      } catch (HoldfastException e) {
        tolerate(label, e);
        core.platform.sleep(Backoff.after(core.timers.random(), failures, Failure.of(e)));
      }
    }
  }
}
