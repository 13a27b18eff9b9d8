package dev.holdfast.internal;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;

/** Blocks the calling thread, platform or virtual, until an asynchronous call completes. */
final class Await {
  private Await() {}

  /**
   * Waits for a call, and aborts it on interruption or timeout (null for none). An outcome that wins the race with
   * the abort is still returned. Preserves the interrupt status.
   */
  static <T> T outcome(Waiting<T> waiting, String what, Duration patience,
      Supplier<Throwable> lastError) {
    try {
      return get(waiting.outcome(), patience);
    } catch (InterruptedException e) {
      waiting.leave(Reason.CANCELLED.exception(
          new Details().message(what + ": the thread was interrupted").cause(e)));
      try {
        return decided(waiting.outcome());
      } finally {
        Thread.currentThread().interrupt();
      }
    } catch (TimeoutException e) {
      waiting.leave(late(what, lastError));
      return decided(waiting.outcome());
    }
  }

  /** Like {@link #outcome}, but keeps waiting when interrupted. Preserves the interrupt status. */
  static <T> T uninterrupted(Waiting<T> waiting, String what, Duration patience,
      Supplier<Throwable> lastError) {
    long begun = System.nanoTime();
    boolean interrupted = Thread.interrupted();
    try {
      while (true) {
        Duration left = patience == null ? null
            : patience.minusNanos(System.nanoTime() - begun);
        try {
          return get(waiting.outcome(), left);
        } catch (InterruptedException e) {
          interrupted = true;
        } catch (TimeoutException e) {
          waiting.leave(late(what, lastError));
          return decided(waiting.outcome());
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  private static HoldfastException late(String what, Supplier<Throwable> lastError) {
    return CallErrors.late(what + ": no answer in time", lastError.get());
  }

  private static <T> T get(CompletableFuture<T> f, Duration patience)
      throws InterruptedException, TimeoutException {
    if (!f.isDone()) {
      ForkJoinPool.managedBlock(new Parked(f, patience));
    }
    if (!f.isDone()) {
      throw new TimeoutException();
    }
    try {
      return f.get();
    } catch (ExecutionException e) {
      throw here(e.getCause());
    }
  }

  /**
   * Blocks without running other tasks. In {@code CompletableFuture.get}, a ForkJoinPool worker may run queued
   * tasks, which would share the thread's owner and re-enter its locks.
   */
  private static final class Parked implements ForkJoinPool.ManagedBlocker {
    private final CountDownLatch done = new CountDownLatch(1);
    private final Duration patience;

    Parked(CompletableFuture<?> f, Duration patience) {
      this.patience = patience;
      f.whenComplete((v, e) -> done.countDown());
    }

    @Override
    public boolean block() throws InterruptedException {
      if (patience == null) {
        done.await();
      } else {
        done.await(nanos(patience), TimeUnit.NANOSECONDS);
      }
      return true;
    }

    @Override
    public boolean isReleasable() {
      return done.getCount() == 0;
    }
  }

  static long nanos(Duration d) {
    try {
      return d.toNanos();
    } catch (ArithmeticException e) {
      return Long.MAX_VALUE;
    }
  }

  /** Returns the outcome of an aborted call, which is either complete or being completed by another thread. */
  private static <T> T decided(CompletableFuture<T> f) {
    boolean interrupted = false;
    try {
      while (true) {
        try {
          return get(f, null);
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
  static void uninterrupted(CompletableFuture<?> f, long patience,
      Supplier<HoldfastException> late) {
    long begun = System.nanoTime();
    long most = patience;
    boolean interrupted = Thread.interrupted();
    try {
      while (true) {
        if (interrupted) {
          most = Math.min(most, Client.RELEASE_GRACE);
        }
        try {
          get(f, Duration.ofNanos(most - (System.nanoTime() - begun)));
          return;
        } catch (InterruptedException e) {
          interrupted = true;
        } catch (TimeoutException e) {
          throw late.get();
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /** Recreates an exception from a background thread so that its stack trace shows the caller. */
  static RuntimeException here(Throwable e) {
    if (e instanceof LostException lost) {
      LostException again =
          new LostException(lost.name(), lost.token(), lost.lostReason(), lost.detail());
      again.initCause(lost);
      return again;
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
    return Reason.INTERNAL.exception(new Details().message("the client failed").cause(e));
  }
}
