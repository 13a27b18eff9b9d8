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

/** Waits with the calling thread, platform or virtual. The only place in the client that blocks one. */
final class Await {
  private Await() {}

  /**
   * Waits for an outcome. If the thread is interrupted, or its patience (null means none) ends, it leaves; if the
   * outcome came first all the same, that is what counts. The thread stays interrupted.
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

  /** The same for a thread that goes on waiting if it is interrupted, and then stays interrupted. */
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
   * A wait for a future. In that of the future itself a worker of a ForkJoinPool runs other tasks meanwhile; their
   * owner would be the same thread, and they would re-enter its locks in the middle of its work.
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

  /** The outcome after leaving: it is known, or about to be told by another thread. */
  private static <T> T decided(CompletableFuture<T> f) {
    boolean interrupted = false;
    try {
      while (true) {
        try {
          return get(f, null);
        } catch (InterruptedException e) {
          interrupted = true;
        } catch (TimeoutException e) {
          throw new AssertionError(e); // there is no limit
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /**
   * Waits for the end of a release. A thread that is interrupted goes on waiting until 5 s after the beginning
   * (HF-11.9), and stays interrupted.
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

  /** The same exception with the stack of the calling thread, which is where the user looks. */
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
