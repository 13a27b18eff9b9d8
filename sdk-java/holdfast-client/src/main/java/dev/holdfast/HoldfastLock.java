package dev.holdfast;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * One or more names to acquire together, each in a mode. Making one costs nothing and asks nobody, and it
 * may be used by many threads.
 */
public interface HoldfastLock {
  /**
   * The names and modes that an acquire asks for.
   *
   * @return the claims
   */
  List<Claim> claims();

  /**
   * The same lock for reading together with others.
   *
   * @return a lock
   */
  default HoldfastLock shared() {
    return mode(Mode.SHARED);
  }

  /**
   * The same lock for oneself alone, which is what a lock is unless told otherwise.
   *
   * @return a lock
   */
  default HoldfastLock exclusive() {
    return mode(Mode.EXCLUSIVE);
  }

  /**
   * The same lock in another mode.
   *
   * @param mode the mode of all its names
   * @return a lock
   */
  HoldfastLock mode(Mode mode);

  /**
   * The same lock with other options for those calls that are given none.
   *
   * @param options the options
   * @return a lock
   */
  HoldfastLock with(AcquireOptions options);

  /**
   * The options of calls that are given none.
   *
   * @return the options
   */
  AcquireOptions options();

  /**
   * Waits until the lock is held, for the calling thread unless the options name an owner or a parent.
   *
   * <p>What the owner holds already is re-entered without a call. While nobody can be reached it goes on
   * trying; but if there is no session yet and none can be opened within the call timeout, it fails.
   * Interrupting the thread cancels the wait.
   *
   * <p>Close the handle before the current task ends. For a handle that outlives a task on a pooled thread, use
   * {@link #acquireAsync()} or {@link AcquireOptions#reentrant(boolean) reentrant(false)}, so that the thread's next
   * task cannot re-enter it (HF-11.5).
   *
   * @return the handle: close it to release the lock
   * @throws dev.holdfast.errors.HeldException if a ForkJoinPool worker runs the caller inside another task that holds
   *     the lock, so that waiting would never end
   * @throws dev.holdfast.errors.WaitLimitException if the wait limit passed
   * @throws dev.holdfast.errors.WaitCancelledException if the thread was interrupted, and still is
   * @throws dev.holdfast.errors.HoldfastException for everything else
   */
  default Handle acquire() {
    return acquire(options());
  }

  /**
   * {@link #acquire()} with a wait limit.
   *
   * @param waitLimit how long to wait at most
   * @return the handle
   */
  default Handle acquire(Duration waitLimit) {
    return acquire(options().waitLimit(waitLimit));
  }

  /**
   * {@link #acquire()} with options.
   *
   * @param options the options, instead of those of the lock
   * @return the handle
   */
  Handle acquire(AcquireOptions options);

  /**
   * Takes the lock if it is free.
   *
   * @return the handle, or empty if the lock is held
   */
  Optional<Handle> tryAcquire();

  /**
   * Acquires without blocking, for an owner of its own unless the options name one. Cancelling the future
   * cancels the wait, and so does completing it in another way.
   *
   * @return the handle to come
   */
  default CompletableFuture<Handle> acquireAsync() {
    return acquireAsync(options());
  }

  /**
   * {@link #acquireAsync()} with a wait limit.
   *
   * @param waitLimit how long to wait at most
   * @return the handle to come
   */
  default CompletableFuture<Handle> acquireAsync(Duration waitLimit) {
    return acquireAsync(options().waitLimit(waitLimit));
  }

  /**
   * {@link #acquireAsync()} with options.
   *
   * @param options the options, instead of those of the lock
   * @return the handle to come
   */
  CompletableFuture<Handle> acquireAsync(AcquireOptions options);

  /**
   * {@link #tryAcquire} without blocking.
   *
   * @return the handle to come, or empty if the lock is held
   */
  CompletableFuture<Optional<Handle>> tryAcquireAsync();

  /**
   * The lock as the interface of the JDK, for code that knows nothing of Holdfast.
   *
   * @return a view of this lock
   */
  LockView asLock();
}
