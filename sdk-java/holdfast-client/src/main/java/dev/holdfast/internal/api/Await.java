package dev.holdfast.internal.api;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.common.Platform;
import dev.holdfast.internal.transport.CallErrors;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;

/** Blocks the calling thread, platform or virtual, until an asynchronous call completes. */
public final class Await {
  private Await() {}

  /**
   * Waits for a call, and aborts it on interruption or timeout (null for none). An outcome that wins the race with
   * the abort is still returned. Preserves the interrupt status.
   */
  static <T> T outcome(Platform platform, PendingCall<T> call, String label, Duration timeout,
      Supplier<Throwable> lastError) {
    try {
      return get(call.outcome(), atMost(platform, timeout), true);
    } catch (InterruptedException e) {
      call.abort(Reason.CANCELLED.exception(
          new Details().message(label + ": the thread was interrupted").cause(e)));
      try {
        return forever(call.outcome());
      } finally {
        Thread.currentThread().interrupt();
      }
    } catch (TimeoutException e) {
      call.abort(timeoutError(label, lastError));
      return forever(call.outcome());
    } catch (RuntimeException | Error e) {
      return abortAfter(e, call, label);
    }
  }

  /** Aborts a call whose wait threw, as a ForkJoinPool does when it has no spare thread left (HF-11.9). */
  private static <T> T abortAfter(Throwable thrown, PendingCall<T> call, String label) {
    if (!call.outcome().isDone()) {
      call.abort(Reason.CANCELLED.exception(new Details().message(label).cause(thrown)));
    }
    try {
      return forever(call.outcome());
    } catch (HoldfastException aborted) {
      throw thrown instanceof HoldfastException known ? known : withCallerStack(thrown);
    }
  }

  /** Like {@link #outcome}, but keeps waiting when interrupted. Preserves the interrupt status. */
  static <T> T uninterruptibly(Platform platform, PendingCall<T> call, String label, Duration timeout,
      Supplier<Throwable> lastError) {
    long startedAt = platform.nanoTime();
    boolean interrupted = Thread.interrupted();
    try {
      while (true) {
        Duration remaining = timeout == null ? null
            : timeout.minusNanos(platform.nanoTime() - startedAt);
        try {
          return get(call.outcome(), atMost(platform, remaining), true);
        } catch (InterruptedException e) {
          interrupted = true;
        } catch (TimeoutException e) {
          call.abort(timeoutError(label, lastError));
          return forever(call.outcome());
        } catch (RuntimeException | Error e) {
          return abortAfter(e, call, label);
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  private static HoldfastException timeoutError(String label, Supplier<Throwable> lastError) {
    return CallErrors.timeout(label + ": timed out", lastError.get());
  }

  /** A wait that ends when the latch opens, or earlier. */
  private interface LatchWait {
    void on(CountDownLatch latch) throws InterruptedException;
  }

  /** Returns a wait with a timeout, which is null for none. */
  private static LatchWait atMost(Platform platform, Duration timeout) {
    return timeout == null ? CountDownLatch::await : latch -> platform.await(saturatedNanos(timeout), latch::await);
  }

  /** Waits for a future. Only a wait that can be cancelled may fail because its ForkJoinPool is at its limit. */
  private static <T> T get(CompletableFuture<T> f, LatchWait wait, boolean cancellable)
      throws InterruptedException, TimeoutException {
    if (!f.isDone()) {
      FutureBlocker blocker = new FutureBlocker(f, wait);
      try {
        ForkJoinPool.managedBlock(blocker);
      } catch (RejectedExecutionException e) {
        if (cancellable) {
          throw e;
        }
        blocker.block();
      }
    }
    if (!f.isDone()) {
      throw new TimeoutException();
    }
    try {
      return f.get();
    } catch (ExecutionException e) {
      throw withCallerStack(e.getCause());
    }
  }

  /**
   * Blocks without running other tasks. In {@code CompletableFuture.get}, a ForkJoinPool worker may run queued
   * tasks, which could not wait for the locks that this thread holds.
   */
  private static final class FutureBlocker implements ForkJoinPool.ManagedBlocker {
    private final CountDownLatch done = new CountDownLatch(1);
    private final LatchWait wait;

    FutureBlocker(CompletableFuture<?> f, LatchWait wait) {
      this.wait = wait;
      f.whenComplete((v, e) -> done.countDown());
    }

    @Override
    public boolean block() throws InterruptedException {
      wait.on(done);
      return true;
    }

    @Override
    public boolean isReleasable() {
      return done.getCount() == 0;
    }
  }

  static long saturatedNanos(Duration d) {
    try {
      return d.toNanos();
    } catch (ArithmeticException e) {
      return Long.MAX_VALUE;
    }
  }

  /** Waits for a future that is certain to complete, such as an aborted call's. Preserves the interrupt status. */
  static <T> T forever(CompletableFuture<T> f) {
    boolean interrupted = false;
    try {
      while (true) {
        try {
          return get(f, CountDownLatch::await, false);
        } catch (InterruptedException e) {
          interrupted = true;
        } catch (TimeoutException e) {
          throw new AssertionError(e); // unreachable without a timeout
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /**
   * Waits for a release. Interruption only shortens the total timeout to 5 s (HF-11.9). Preserves the interrupt
   * status.
   */
  static void uninterruptibly(Platform platform, CompletableFuture<?> f, long timeout,
      Supplier<HoldfastException> timeoutError) {
    if (!within(platform, f, timeout)) {
      throw timeoutError.get();
    }
  }

  /** Waits in the same way, and reports whether the future completed in time. */
  static boolean within(Platform platform, CompletableFuture<?> f, long timeout) {
    long startedAt = platform.nanoTime();
    long limit = timeout;
    boolean interrupted = Thread.interrupted();
    try {
      while (true) {
        if (interrupted) {
          limit = Math.min(limit, Config.RELEASE_GRACE);
        }
        try {
          get(f, atMost(platform, Duration.ofNanos(limit - (platform.nanoTime() - startedAt))), false);
          return true;
        } catch (InterruptedException e) {
          interrupted = true;
        } catch (TimeoutException e) {
          return false;
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /** Recreates an exception from a background thread so that its stack trace shows the caller. */
  public static RuntimeException withCallerStack(Throwable e) {
    if (e instanceof LostException lost) {
      LostException copy =
          new LostException(lost.name(), lost.token(), lost.lostReason(), lost.detail());
      copy.initCause(lost);
      return copy;
    }
    if (e instanceof HoldfastException known) {
      return known.reason().exception(known.details().cause(known));
    }
    if (e instanceof RuntimeException other) {
      return other;
    }
    if (e instanceof Error error) {
      throw error;
    }
    return Reason.INTERNAL.exception(new Details().message("internal client error").cause(e));
  }
}
