package dev.holdfast.internal.api;

import dev.holdfast.Handle;
import dev.holdfast.internal.common.LazyResults;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;

/**
 * Implements {@code withLockAsync} and {@code underAsync}. The release depends on the work's own stage, which no
 * timeout on the result can skip or complete early.
 */
final class AsyncBlock {
  private AsyncBlock() {}

  static <T> CompletableFuture<T> run(CompletableFuture<Handle> acquiring,
      Function<? super Handle, ? extends CompletionStage<T>> work) {
    CompletableFuture<T> out = acquiring.newIncompleteFuture(); // completing it cancels the wait
    acquiring.whenComplete((granted, e) -> {
      if (e != null) {
        out.completeExceptionally(e);
        return;
      }
      TrackedHandle handle = (TrackedHandle) granted;
      if (out.isDone()) {
        handle.handle.startRelease(true);
      } else {
        start(handle, work).whenComplete((value, thrown) ->
            Borrower.verify(handle.handle).thenRun(() -> finish(handle, value, thrown, out)));
      }
    });
    return out;
  }

  /** Calls the function with its thread inside the block, as in a try-with-resources statement (HF-11.5). */
  private static <T> CompletionStage<T> start(TrackedHandle handle,
      Function<? super Handle, ? extends CompletionStage<T>> work) {
    ThreadHandles inside = handle.handle.owner().core.threadState().handles;
    inside.add(handle.handle);
    handle.handle.blockThread = Thread.currentThread();
    try {
      handle.check();
      return Objects.requireNonNull(work.apply(handle), "work returned null instead of a CompletionStage")
          .thenApply(LazyResults::requireComplete);
    } catch (Throwable e) {
      return CompletableFuture.failedFuture(e);
    } finally {
      handle.handle.blockThread = null;
      inside.remove(handle.handle, false);
    }
  }

  private static <T> void finish(TrackedHandle handle, T value, Throwable thrown, CompletableFuture<T> out) {
    Throwable lost = handle.handle.isReleased() ? null : handle.handle.loss();
    handle.releaseAsync().whenComplete((released, releaseError) -> {
      Throwable own = lost != null ? lost : releaseError;
      Throwable failure = thrown instanceof CompletionException e && e.getCause() != null ? e.getCause() : thrown;
      if (failure != null && own != null && failure != own) {
        failure.addSuppressed(own);
      }
      if (failure == null && own == null) {
        out.complete(value);
      } else {
        out.completeExceptionally(failure != null ? failure : own);
      }
    });
  }
}
