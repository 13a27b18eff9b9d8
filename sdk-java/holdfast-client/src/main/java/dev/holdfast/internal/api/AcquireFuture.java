package dev.holdfast.internal.api;

import java.util.concurrent.CompletableFuture;

/**
 * The future of an acquire, or a stage derived from it. Cancelling or completing a derived stage, as {@code orTimeout}
 * does, cancels the acquire: the JDK skips the function of such a stage, so nothing would release the handle.
 */
final class AcquireFuture<T> extends CompletableFuture<T> {
  private final CompletableFuture<?> acquire; // null in the acquire's own future

  AcquireFuture() {
    this(null);
  }

  private AcquireFuture(CompletableFuture<?> acquire) {
    this.acquire = acquire;
  }

  @Override
  public <U> CompletableFuture<U> newIncompleteFuture() {
    return new AcquireFuture<>(acquire == null ? this : acquire);
  }

  @Override
  public boolean complete(T value) {
    return cancelAcquire(super.complete(value));
  }

  @Override
  public boolean completeExceptionally(Throwable e) {
    return cancelAcquire(super.completeExceptionally(e));
  }

  @Override
  public boolean cancel(boolean mayInterruptIfRunning) {
    return cancelAcquire(super.cancel(mayInterruptIfRunning));
  }

  private boolean cancelAcquire(boolean completed) {
    if (completed && acquire != null) {
      acquire.cancel(false); // no effect if already complete
    }
    return completed;
  }
}
