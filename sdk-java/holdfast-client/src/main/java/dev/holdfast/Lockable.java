package dev.holdfast;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;

/**
 * A lock, a semaphore, or a combination of them that is acquired together. Instances are immutable and thread-safe,
 * and creating one makes no network call.
 */
public interface Lockable {
  /** {@return the names and modes to acquire} */
  List<Claim> claims();

  /**
   * Returns a copy of this lock with different default options.
   *
   * @param options the options
   * @return the new lock
   */
  Lockable with(AcquireOptions options);

  /** {@return the options for calls that do not specify any} */
  AcquireOptions options();

  /**
   * Blocks until the lock is granted, for a new owner unless the options specify one. Any thread may close the handle.
   *
   * <p>The client retries while the cluster is unreachable, but fails if it has no session and cannot open one within
   * the call timeout. Interrupting the thread cancels the wait.
   *
   * <p>If it would wait for an open handle that this thread has acquired, it fails with {@code SELF_DEADLOCK}. Use
   * {@link HoldfastClient#reentrantLock} to enter that lock, or {@link AcquireOptions#transferable()} if another task
   * releases it (HF-11.5).
   *
   * @return the handle: close it to release the lock
   * @throws dev.holdfast.errors.WaitLimitException if another owner still has the lock after the wait limit
   * @throws dev.holdfast.errors.UnavailableException if the cluster is unavailable or the request is suspended
   * @throws dev.holdfast.errors.HoldfastException on any other failure, such as {@code CANCELLED} if the thread was
   *     interrupted; its interrupt status stays set
   */
  default Handle acquire() {
    return acquire(options());
  }

  /**
   * Like {@link #acquire()}, with a wait limit.
   *
   * @param waitLimit the maximum time to wait
   * @return the handle
   */
  default Handle acquire(Duration waitLimit) {
    return acquire(options().waitLimit(waitLimit));
  }

  /**
   * Like {@link #acquire()}, with options.
   *
   * @param options options that replace the lock's defaults
   * @return the handle
   */
  Handle acquire(AcquireOptions options);

  /**
   * Acquires the lock only if it is available immediately.
   *
   * @return the handle, or empty if another owner has the lock
   * @throws dev.holdfast.errors.UnavailableException if the cluster is unavailable or the request is suspended
   */
  Optional<Handle> tryAcquire();

  /**
   * Acquires the lock asynchronously, for a new owner unless the options specify one. Cancelling the future, or
   * completing it by other means such as {@code orTimeout}, cancels the wait. Prefer {@link #withLockAsync}, because a
   * timeout can skip the stage that would release the handle.
   *
   * <p>If it would wait for a lock of the calling thread, it fails with {@code SELF_DEADLOCK}. Use
   * {@link HoldfastClient#reentrantLock} to enter that lock, or {@link AcquireOptions#transferable()} to wait for it.
   *
   * @return a future for the handle
   */
  default CompletableFuture<Handle> acquireAsync() {
    return acquireAsync(options());
  }

  /**
   * Like {@link #acquireAsync()}, with a wait limit.
   *
   * @param waitLimit the maximum time to wait
   * @return a future for the handle
   */
  default CompletableFuture<Handle> acquireAsync(Duration waitLimit) {
    return acquireAsync(options().waitLimit(waitLimit));
  }

  /**
   * Like {@link #acquireAsync()}, with options.
   *
   * @param options options that replace the lock's defaults
   * @return a future for the handle
   */
  CompletableFuture<Handle> acquireAsync(AcquireOptions options);

  /**
   * Asynchronous version of {@link #tryAcquire}.
   *
   * @return a future for the handle, which is empty if the lock is held
   */
  CompletableFuture<Optional<Handle>> tryAcquireAsync();

  /**
   * Acquires the lock asynchronously, calls {@code work}, and releases the lock when the stage that it returns has
   * completed.
   *
   * <p>Cancelling the returned future or a stage derived from it, as {@code orTimeout} does, cancels the wait. Work
   * that has started keeps the lock until it completes. Put timeouts there, and not on the stage that {@code work}
   * returns, which would complete while the work is still running.
   *
   * @param work the task, which is not called if the lock is already lost
   * @param <T> the result type
   * @return a future for the task's result, which completes after the release. It fails with
   *     {@link dev.holdfast.errors.LostException} if the lock was lost, and as {@link Holdfast#requireComplete} does
   */
  <T> CompletableFuture<T> withLockAsync(Function<? super Handle, ? extends CompletionStage<T>> work);

  /** {@return a view of this lock as a {@link java.util.concurrent.locks.Lock}} */
  LockView asLock();
}
