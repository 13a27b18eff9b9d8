package dev.holdfast.internal.api;

import dev.holdfast.Owner;
import dev.holdfast.errors.DeadlockVictimException;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.LostException;
import dev.holdfast.internal.common.LazyResults;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.session.OwnerState;
import dev.holdfast.internal.transport.Backoff;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;
import java.util.stream.Stream;

/** Implements {@code run} and {@code runAsync}: releases locks after the work, and retries deadlock victims. */
final class Runner {
  private static final int MAX_CAUSES = 32; // a chain of causes can be circular

  private final ClientCore core;

  Runner(ClientCore core) {
    this.core = core;
  }

  /** Enters a run. Returns true if ending it will release all of the owner's locks, which a retry requires. */
  private boolean start(OwnerImpl owner, RunScope run) {
    core.lock.lock();
    try {
      OwnerState ownerState = owner.state();
      boolean outermost = owner.runs.isEmpty() && (ownerState == null || ownerState.holdsNothing());
      if (owner.runs.isEmpty()) {
        owner.victim = false;
        owner.hasOuterParent = false;
      }
      owner.runs.add(run);
      return outermost;
    } finally {
      core.lock.unlock();
    }
  }

  private List<HandleImpl> end(OwnerImpl owner, RunScope run) {
    core.lock.lock();
    try {
      owner.runs.remove(run);
    } finally {
      core.lock.unlock();
    }
    return run.end();
  }

  /** A victim may observe the loss of its locks before its request fails, so both count. */
  private static boolean wasVictim(OwnerImpl owner, Throwable e) {
    // The failure of a child task arrives wrapped, for example in an ExecutionException.
    return causes(e).anyMatch(cause ->
        cause instanceof DeadlockVictimException || cause instanceof LostException && owner.victim);
  }

  /** Returns an exception, which may be null, and its causes. */
  static Stream<Throwable> causes(Throwable e) {
    return Stream.iterate(e, Objects::nonNull, Throwable::getCause).limit(MAX_CAUSES);
  }

  <T> T run(Callable<T> work) throws Exception {
    ThreadState calling = core.threadState();
    OwnerImpl owner = calling.owner;
    RunScope outer = calling.attempt;
    for (int failures = 1;; failures++) {
      RunScope run = new RunScope();
      boolean outermost = start(owner, run) && calling.handles.around(List.of()).isEmpty();
      calling.attempt = outer == null ? run : outer;
      try {
        return runOnce(owner, run, work);
      } catch (Exception e) {
        if (!outermost || owner.hasOuterParent || !wasVictim(owner, e) || leftHandles(run)) {
          throw e;
        }
        try {
          core.platform.sleep(Backoff.after(core.timers.random(), failures));
        } catch (InterruptedException interrupted) {
          Thread.currentThread().interrupt();
          throw e;
        }
      } finally {
        calling.attempt = outer;
      }
    }
  }

  /** Reports whether an attempt left a handle that the run may not release, for which a retry could wait forever. */
  private boolean leftHandles(RunScope run) {
    return core.openHandles.list().stream()
        .anyMatch(handle -> (handle.attempt == run || handle.run == run) && handle.isHeld());
  }

  /**
   * Runs one attempt, then releases the handles of this thread's plain acquires, in reverse order. Another task may be
   * using the rest (HF-11.7). A failed release never hides the work's exception.
   */
  private <T> T runOnce(OwnerImpl owner, RunScope run, Callable<T> work) throws Exception {
    Throwable failed = null;
    try {
      return LazyResults.requireComplete(work.call());
    } catch (Throwable e) {
      failed = e;
      throw e;
    } finally {
      List<HandleImpl> handles =
          end(owner, run).stream().filter(handle -> handle.thread == Thread.currentThread()).toList();
      HoldfastException releaseError = null;
      for (int i = handles.size() - 1; i >= 0; i--) {
        try {
          handles.get(i).release();
        } catch (HoldfastException e) {
          releaseError = e;
        }
      }
      if (releaseError != null && failed == null) {
        throw releaseError;
      }
      if (releaseError != null) {
        failed.addSuppressed(releaseError);
      }
    }
  }

  /** The wait between attempts. It is tracked as a call because closing the client discards timers. */
  private static final class RetryDelay implements PendingCall<Void> {
    private final CompletableFuture<Void> outcome = new CompletableFuture<>();

    @Override
    public CompletableFuture<Void> outcome() {
      return outcome;
    }

    @Override
    public void abort(HoldfastException error) {
      outcome.completeExceptionally(error);
    }

    @Override
    public boolean continuesWhileClosing() {
      return false;
    }
  }

  <T> CompletableFuture<T> runAsync(Function<Owner, ? extends CompletionStage<T>> work) {
    CompletableFuture<T> out = new CompletableFuture<>();
    attempt(out, work, 1);
    return out;
  }

  private <T> void attempt(CompletableFuture<T> out,
      Function<Owner, ? extends CompletionStage<T>> work, int failures) {
    if (out.isDone()) {
      return;
    }
    OwnerImpl owner = new OwnerImpl(core);
    RunScope run = new RunScope();
    start(owner, run);
    out.whenComplete((value, e) -> run.cancel()); // no effect if the run has ended
    CompletionStage<T> working;
    try {
      working = Objects.requireNonNull(work.apply(owner), "work returned null instead of a CompletionStage")
          .thenApply(LazyResults::requireComplete);
    } catch (RuntimeException | Error e) {
      working = CompletableFuture.failedFuture(e);
    }
    working.whenComplete((value, thrown) -> {
      Throwable e = thrown instanceof CompletionException c && c.getCause() != null
          ? c.getCause() : thrown;
      List<HandleImpl> handles = end(owner, run);
      CompletableFuture<?>[] releases =
          handles.stream().map(HandleImpl::releaseAsync).toArray(CompletableFuture<?>[]::new);
      CompletableFuture.allOf(releases).whenComplete((v, releaseError) -> {
        if (wasVictim(owner, e)) {
          RetryDelay delay = core.track(new RetryDelay());
          core.timers.schedule(Backoff.after(core.timers.random(), failures), () -> delay.outcome.complete(null));
          delay.outcome.whenComplete((ignored, closed) -> core.execute(() -> {
            if (closed == null) {
              attempt(out, work, failures + 1);
            } else {
              out.completeExceptionally(closed);
            }
          }));
        } else if (e != null) {
          out.completeExceptionally(e);
        } else if (releaseError != null) {
          out.completeExceptionally(releaseError);
        } else {
          out.complete(value);
        }
      });
    });
  }
}
